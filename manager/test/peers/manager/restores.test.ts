import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { createUnlockKey, type Manager, type ManagerOptions, openManager, openNode, restoreManager } from 'leastwise'
import { etcdLog } from 'leastwise/etcd'
import { postgresLog } from 'leastwise/postgres'
import { acceptRolledBackLog, memoryAnchor } from 'leastwise/raftlog/parts'
import { etcdClient } from 'leastwise/raftlog-etcd/node'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { freePort } from '../../../../test/peers/support/free-port.ts'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { saveTables, startPostgres, type TestPostgres } from '../../../../test/peers/support/postgres.ts'
import { copyData } from '../../../../test/support/copy-data.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import { type EtcdMembers, startEtcd } from '../../../examples/demo/etcd-members.ts'
import { etcdOptions } from '../support/etcd-options.ts'

type Options = Partial<ManagerOptions<Record<string, never>>>

/** One way to set a log back. */
interface Way {
  /** The manager's options after `losses` losses. */
  readonly options: (losses: number) => Options
  /** Saves the state and closes the manager. The returned function brings the saved state back. */
  readonly save: (manager: Manager) => Promise<(losses: number) => Promise<unknown>>
}

const unlockKey = createUnlockKey()
const call = { signal: new AbortController().signal }
const ALL_KEYS = { key: '/', end: '0' }

/** A backup that is restored into the empty place that `options` names. */
const byBackup = (options: Way['options'], empty?: () => Promise<unknown>): Way => ({
  options,
  save: async (manager) => {
    const { file } = await manager.backup(join(tempDir(), 'backup'))
    await manager.close()
    return async (losses) => {
      await empty?.()
      await restoreManager({ file, unlockKey, ...(options(losses) as { directory?: string }) })
    }
  },
})

const byCopy = (options: Way['options'], copy: () => Promise<() => Promise<unknown>>): Way => ({
  options,
  save: async (manager) => {
    await manager.close()
    return await copy()
  },
})

async function copyDirectory(directory: string): Promise<() => Promise<void>> {
  const copy = join(tempDir(), 'copy')
  copyData(directory, copy)
  return await Promise.resolve(async () => {
    rmSync(directory, { recursive: true })
    copyData(copy, directory)
    await Promise.resolve()
  })
}

/** Loses the same state twice, while a node reads a secret and hears of evictions. */
async function loseTwice({ options, save }: Way, isAnnounced: boolean): Promise<void> {
  const [root, listen] = [tempDir(), `127.0.0.1:${await freePort()}`]
  const events: string[] = []
  const open = async (losses: number): Promise<Manager> => {
    const onEvent = ({ event }: { readonly event: string }): number => events.push(event)
    const manager = await openManager({ listen, unlockKey, trustDomain: 'mill.example', onEvent, ...options(losses) })
    onTestFinished(manager.close)
    return manager
  }
  let manager = await open(0)
  let heard = 0
  const joinWorker = async (name: string, onEvent = (_: { readonly event: string }): void => undefined) => {
    const { token } = await manager.tokens.create({ role: 'worker' })
    const node = await openNode({ directory: join(root, name), managers: [listen], token, onEvent })
    onTestFinished(node.close)
    return node
  }
  const node = await joinWorker('reader', (event) => {
    if ('evictions' in event) heard = Number(event.evictions)
  })
  await manager.secrets.create({ name: 'db', value: 'first' })
  await manager.secrets.grant('db', { nodeId: node.id })
  await node.secrets.get('db')
  const bringBack = await save(manager)
  const sequences: number[] = []
  for (const losses of [0, 1, 2]) {
    // The report of a lost eviction revokes the older tokens for one use, and knows its time only to the second.
    if (losses > 0) await Promise.all([bringBack(losses), sleep(1100)])
    manager = await open(losses)
    if (losses > 0) await until('a condition', () => manager.secrets.inspect('db').conditions?.length === 1)
    for (const value of [`a${losses}`, `b${losses}`]) await manager.secrets.update('db', value)
    await until('the new value', async () => String(await node.secrets.get('db')) === `b${losses}`)
    const [before, other] = [heard, await joinWorker(`other-${losses}`)]
    await other.close()
    await manager.nodes.evict(other.id)
    await until('the eviction', () => heard > before)
    await manager.oidc.rotate({ all: true })
    sequences.push(manager.ca.bundle().sequence)
    expect((await manager.status()).conditions).toEqual([])
    await manager.close()
  }
  expect(sequences).toEqual([...new Set(sequences)].sort((a, b) => a - b))
  expect(events.filter((event) => event === 'rollback-detected')).toHaveLength(isAnnounced ? 0 : 2)
}

// The ways of one test run at the same time, because most of their time is the node's wait before it reconnects.

it('the counters of a log in a directory continue after restores and accepted rollbacks', async () => {
  const [root, anchor] = [tempDir(), memoryAnchor()]
  const directory = join(root, 'anchored')
  const anchored = (losses: number): Options => ({
    directory,
    log: { anchor, ...(losses === 0 ? {} : { [acceptRolledBackLog]: losses + 1 }) },
  })
  await Promise.all([
    loseTwice(
      byBackup((losses) => ({ directory: join(root, `m${losses}`) })),
      true,
    ),
    loseTwice(
      byCopy(anchored, async () => await copyDirectory(directory)),
      true,
    ),
  ])
})

describePeer('the counters of a log in etcd', needs('etcd'), () => {
  let directory: string
  let members: EtcdMembers
  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'lw-'))
    members = await startEtcd(directory)
  })
  afterAll(async () => {
    await members.close()
    rmSync(directory, { recursive: true, force: true })
  })
  const settings = () => etcdOptions(members.managerArguments)
  const empty = async (): Promise<void> => {
    await using etcd = etcdClient(settings())
    await until('an empty etcd', () =>
      etcd.txn({ compare: [], success: [{ kind: 'delete', ...ALL_KEYS }] }, call).catch(() => null),
    )
  }

  it('continue after restores', async () => {
    const root = tempDir()
    await empty()
    await loseTwice(
      byBackup((losses) => ({ directory: join(root, `m${losses}`), log: etcdLog(settings()) }), empty),
      true,
    )
  })

  it('continue after accepted rollbacks', async () => {
    const own = join(tempDir(), 'm')
    await empty()
    await using etcd = etcdClient(settings())
    const options = (losses: number): Options => ({
      directory: own,
      log: etcdLog({ ...settings(), ...(losses === 0 ? {} : { [acceptRolledBackLog]: losses }) }),
    })
    const copy = async () => {
      const kept = (await etcd.range(ALL_KEYS, call)).kvs.filter(({ lease }) => lease === 0n)
      return async () => {
        await empty()
        for (const { key, value } of kept) await etcd.txn({ compare: [], success: [{ kind: 'put', key, value }] }, call)
      }
    }
    await loseTwice(byCopy(options, copy), true)
  })
})

describePeer('the counters of a log in PostgreSQL', needs('initdb', 'pgbouncer'), () => {
  let postgres: TestPostgres
  beforeAll(async () => {
    postgres = await startPostgres()
  })
  afterAll(async () => {
    await postgres.close()
  })

  it('continue after restores, accepted rollbacks, and rollbacks that only a node has noticed', async () => {
    const create = postgres.createDatabase
    const [anchored, plain, ...empty] = [await create(), await create(), await create(), await create(), await create()]
    const anchor = memoryAnchor()
    const accepting = (losses: number): Options => ({
      log: postgresLog({
        connectionString: anchored.url,
        anchor,
        ...(losses === 0 ? {} : { acceptRollback: losses + 1 }),
      }),
    })
    const unaware = (): Options => ({ log: postgresLog({ connectionString: plain.url }) })
    await Promise.all([
      loseTwice(
        byBackup((losses) => ({ log: postgresLog({ connectionString: empty[losses]!.url }) })),
        true,
      ),
      loseTwice(
        byCopy(accepting, async () => await saveTables(anchored)),
        true,
      ),
      loseTwice(
        byCopy(unaware, async () => await saveTables(plain)),
        false,
      ),
    ])
  })
})
