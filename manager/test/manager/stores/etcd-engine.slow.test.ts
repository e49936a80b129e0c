import { join } from 'node:path'
import { openKeyFile } from 'leastwise/identity/node/parts'
import { unlockKeyWrapper } from 'leastwise/raftlog'
import { systemRandom } from 'leastwise/raftlog/node'
import { createMemberKey, type EtcdClient, EtcdLogError, openMemberKey } from 'leastwise/raftlog-etcd'
import { describe, expect, it } from 'vitest'
import { clearWrapper } from '../../../../blocks/mtls/src/key-file/key-file.ts'
import { utf8 } from '../../../../test/blocks/log/support/log-support.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import { createNewCluster } from '../../../packages/manager/src/founding/new-cluster.ts'
import { createManagerKeys } from '../../../packages/manager/src/keys/manager-keys.ts'
import { createEtcdEngine } from '../../../packages/manager/src/stores/etcd/etcd-engine.ts'
import { decodeLogMembership } from '../../../packages/manager/src/stores/etcd/own-membership.ts'
import { MEMBERSHIP_ENTRY_NAME } from '../../../packages/manager/src/stores/shared/member.ts'
import { removeLogMembers } from '../../../packages/manager/src/stores/shared/remove-members.ts'
import { createWriteTurns } from '../../../packages/manager/src/stores/shared/write-turns.ts'
import { testCluster } from '../../raftlog-etcd/etcd-support.ts'

/** One manager with its key file, on an etcd that can be told to refuse every change. */
async function setting() {
  const fault = { on: false, losesCompactions: false }
  const cluster = testCluster(
    (client): EtcdClient => ({
      ...client,
      txn: async (request, options) => {
        if (fault.on && request.success.some(({ kind }) => kind !== 'range'))
          throw new EtcdLogError('ETCD_REFUSED', 'etcd refused the request: a fault of this test')
        return await client.txn(request, options)
      },
      compact: async (revision, options) => {
        if (!fault.losesCompactions) await client.compact(revision, options)
      },
    }),
  )
  const { identity, nodeId, orders } = await createNewCluster(Date.now())
  const key = createMemberKey(systemRandom)
  cluster.keys.set(`${nodeId}.1`, key)
  const log = await cluster.create(`${nodeId}.1`)
  const path = join(tempDir(), 'node.key')
  const keys = createManagerKeys({
    file: await openKeyFile(path),
    wrapper: clearWrapper,
    content: { ...identity, companion: {} },
  })
  const own = { number: 1, secretKey: key.secretKey, pin: log.membership.pin, head: log.head }
  const client = cluster.etcd.connect()
  const turns = createWriteTurns(client, { key: '/turns/', end: '/turns0' })
  const engine = createEtcdEngine({ nodeId, client, log, keys, turns }, own)
  const stop = new AbortController()
  const failures: unknown[] = []
  const store = await engine.openStore({ signal: stop.signal, fail: (error) => failures.push(error) })
  await store.commit(() => orders)
  const lock = async () =>
    await engine.lock(unlockKeyWrapper(new Uint8Array(32).fill(5), systemRandom), {
      identity,
      snapshot: store.snapshot,
    })
  const kept = async () => {
    const content = await (await openKeyFile(path)).load(unlockKeyWrapper(new Uint8Array(32).fill(5), systemRandom))
    const bytes = content?.companion[MEMBERSHIP_ENTRY_NAME] ?? new Uint8Array(0)
    return await decodeLogMembership(bytes, unlockKeyWrapper(new Uint8Array(32).fill(5), systemRandom))
  }
  return { cluster, nodeId, log, engine, stop, store, fault, failures, lock, kept, keys }
}

const ids = ({ log }: Awaited<ReturnType<typeof setting>>): readonly string[] =>
  log.membership.members.map(({ id }) => id)

describe("replacing a manager's encryption key for the shared log", () => {
  it('the new key replaces the old key in the shared log and in the key file', async () => {
    const here = await setting()
    expect(await here.lock()).toBeNull()
    expect(ids(here)).toEqual([`${here.nodeId}.2`])
    expect((await here.kept()).number).toBe(2)
    await here.log.append([utf8('[]')])
    here.stop.abort()
    await here.engine.close()
  })

  it('if the old key cannot be removed from the shared log, the replacement still succeeds and the old key is removed later', async () => {
    const here = await setting()
    const { fault, engine, log, store, cluster, nodeId } = here
    // Somebody else is at work, or etcd is gone: between the key file and the removal.
    const { remove } = log.membership
    let refusals = 2
    Object.defineProperty(log.membership, 'remove', {
      value: async (...args: Parameters<typeof remove>) => {
        refusals -= 1
        if (refusals >= 0) throw new EtcdLogError('LOG_CONFLICT', 'other managers change the data key all the time')
        await remove(...args)
      },
    })
    // Whoever asked is told the key, for the file is under it.
    expect(await here.lock()).toBe('LOG_CONFLICT')
    const own = await here.kept()
    expect(own.number).toBe(2)
    expect(ids(here)).toEqual([`${nodeId}.1`, `${nodeId}.2`])
    const again = await cluster.open(`${nodeId}.2`, {
      member: { id: `${nodeId}.2`, key: openMemberKey(own.secretKey) },
    })
    await again.close()
    expect(fault.on).toBe(false)

    const events: string[] = []
    const background = engine.background(
      {
        store,
        issuing: {} as never,
        now: Date.now,
        announce: (told) => {
          events.push(`${told.event} ${'code' in told ? told.code : ''}`)
        },
      },
      { signal: here.stop.signal },
    )
    while (ids(here).length > 1) await new Promise((done) => setImmediate(done))
    expect(events).toContain('background-failed LOG_CONFLICT')
    expect(ids(here)).toEqual([`${nodeId}.2`])
    here.stop.abort()
    await background.catch(() => undefined)
    await engine.close()
  })

  it('the manager keeps the old key if the new key cannot be added to the log', async () => {
    const here = await setting()
    here.fault.on = true
    await expect(here.lock()).rejects.toThrowCode('ETCD_REFUSED')
    expect(here.keys.locked()).toBe(false)
    expect(ids(here)).toEqual([`${here.nodeId}.1`])
    here.fault.on = false
    expect(await here.lock()).toBeNull()
    here.stop.abort()
    await here.engine.close()
  })
})

describe('removing a manager from the shared log', () => {
  it("every key of the removed manager is removed, even a key that the removed manager added under another manager's node id", async () => {
    const here = await setting()
    const { cluster, log, store, nodeId, engine } = here
    const other = await createNewCluster(Date.now())
    await log.membership.admit({
      id: `${other.nodeId}.1`,
      publicKey: cluster.parts(`${other.nodeId}.1`).member.key.publicKey,
    })
    const his = await cluster.open(`${other.nodeId}.1`)
    const second = `${nodeId}.2`
    await his.membership.admit({ id: second, publicKey: cluster.parts(second).member.key.publicKey })
    const reader = await cluster.open(second)
    const { generation } = log.membership.pin
    await engine.expel(other.nodeId, { snapshot: store.snapshot })
    expect(ids(here)).toEqual([`${nodeId}.1`])
    // Both at once: neither had a part in the key by which the other went.
    expect(log.membership.pin.generation).toBe(generation + 1)
    for (const gone of [his, reader]) await expect(gone.refresh()).rejects.toThrowCode('MEMBER_UNKNOWN')
    await store.commit(() => [])
    here.stop.abort()
    await engine.close()
  })

  it("a manager removes from the shared log every key that has the manager's node id but is not the manager's own key", async () => {
    const here = await setting()
    const { cluster, log, store, nodeId, engine } = here
    const second = `${nodeId}.2`
    await log.membership.admit({ id: second, publicKey: cluster.parts(second).member.key.publicKey })
    const background = engine.background(
      { store, issuing: { issueAll: () => Promise.resolve() } as never, now: Date.now, announce: () => undefined },
      { signal: here.stop.signal },
    )
    await until('it is settled', () => ids(here).length === 1)
    await log.membership.admit({ id: second, publicKey: cluster.parts(second).member.key.publicKey })
    await log.rotateDek({ snapshot: store.snapshot })
    await store.commit(() => [{ part: 'managers', command: { type: 'announce', nodeId, address: '127.0.0.1:1' } }])
    await until('the key has gone', () => ids(here).length === 1)
    here.stop.abort()
    await background.catch(() => undefined)
    await engine.close()
  })
})

it("a manager that starts compacts etcd's history of entries that another process has only deleted", async () => {
  const { cluster, engine, store, stop, fault } = await setting()
  const { signal } = stop
  const client = cluster.etcd.connect()
  const { revision } = await client.range({ key: '/' }, { signal })
  const isInHistory = async (): Promise<boolean> =>
    await client.range({ key: '/', revision }, { signal }).then(
      () => true,
      () => false,
    )
  fault.losesCompactions = true
  await engine.erase({ snapshot: store.snapshot })
  fault.losesCompactions = false
  expect(await isInHistory()).toBe(true)

  const background = engine.background(
    { store, issuing: { issueAll: () => Promise.resolve() } as never, now: Date.now, announce: () => undefined },
    { signal },
  )
  await until('the history is compacted', async () => !(await isInHistory()))
  stop.abort()
  await background.catch(() => undefined)
  await engine.close()
})

describe('a manager whose disk is full', () => {
  it('the manager keeps running, and records its shared log position in the key file when the disk has space again', async () => {
    const here = await setting()
    const { engine, log, store, keys, nodeId } = here
    let isFull = true
    let refusals = 0
    const { saveCompanion } = keys
    Object.defineProperty(keys, 'saveCompanion', {
      value: async (...words: Parameters<typeof saveCompanion>) => {
        if (!isFull) {
          await saveCompanion(...words)
          return
        }
        refusals += 1
        throw Object.assign(new Error('no room'), { code: 'KEY_FILE_WRITE_FAILED' })
      },
    })
    await log.rotateDek({ snapshot: store.snapshot })
    await store.commit(() => [{ part: 'managers', command: { type: 'announce', nodeId, address: '127.0.0.1:1' } }])
    await until('the key file is refused', () => refusals > 0)
    const events: string[] = []
    const background = engine.background(
      {
        store,
        issuing: {} as never,
        now: Date.now,
        announce: (told) => {
          events.push(`${told.event} ${'code' in told ? told.code : ''}`)
        },
      },
      { signal: here.stop.signal },
    )
    await until('somebody is told', () => events.includes('background-failed KEY_FILE_WRITE_FAILED'))
    isFull = false
    const kept = async () => (await decodeLogMembership(keys.companion(MEMBERSHIP_ENTRY_NAME)!, clearWrapper)).pin
    await until('it is kept', async () => (await kept())?.generation === log.membership.pin.generation)
    expect(here.failures).toEqual([])
    here.stop.abort()
    await background.catch(() => undefined)
    await engine.close()
  })
})

describe('the manager that is the leader', () => {
  it('the leader removes shared log members that are not managers, but keeps a new manager that joins during the removal', async () => {
    const here = await setting()
    const { log, store, engine, nodeId } = here
    const boxKey = (): Uint8Array => createMemberKey(systemRandom).publicKey
    await log.membership.admit({ id: 'ghost.1', publicKey: boxKey() })
    const background = engine.background(
      { store, issuing: { issueAll: () => Promise.resolve() } as never, now: Date.now, announce: () => undefined },
      { signal: here.stop.signal },
    )
    // It has seen the ghost, and waits a moment for whoever is about to remove it. Meanwhile another manager joins.
    const other = await createNewCluster(Date.now())
    await new Promise((done) => setImmediate(done))
    await store.commit(() =>
      other.orders.filter((order) => order.part === 'membership' && order.command.type === 'admit'),
    )
    await log.membership.admit({ id: `${other.nodeId}.1`, publicKey: boxKey() })
    while (ids(here).includes('ghost.1')) await new Promise((done) => setImmediate(done))
    expect(ids(here)).toEqual([`${nodeId}.1`, `${other.nodeId}.1`])
    here.stop.abort()
    await background.catch(() => undefined)
    await engine.close()
  })
})

describe('removing members of the shared log', () => {
  it('removing an already removed member succeeds, but the call fails if the calling manager has itself been removed', async () => {
    const cluster = testCluster()
    const first = await cluster.create('m1')
    for (const id of ['m2', 'm3'])
      await first.membership.admit({ id, publicKey: cluster.parts(id).member.key.publicKey })
    await first.append([utf8('a')])
    const snapshot = (index: bigint) => ({ index, term: 1n, data: utf8('state') })
    const second = await cluster.open('m2')
    await first.membership.remove('m3', { snapshot })
    expect(second.membership.members).toHaveLength(3)
    await removeLogMembers(second, (id) => id === 'm3', { snapshot })
    await first.membership.remove('m2', { snapshot })
    await expect(removeLogMembers(second, (id) => id === 'm1', { snapshot })).rejects.toThrowCode('MEMBER_UNKNOWN')
  })
})
