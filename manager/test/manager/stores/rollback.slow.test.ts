import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { createUnlockKey, openManager } from 'leastwise'
import { acceptRolledBackLog, memoryAnchor } from 'leastwise/raftlog/parts'
import { type EtcdClient, memoryEtcd } from 'leastwise/raftlog-etcd'
import { expect, it, onTestFinished } from 'vitest'
import { copyData } from '../../../../test/support/copy-data.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { planRestore } from '../../../packages/manager/src/state/incidents/incident-plans.ts'
import { lastRestoreTimeOf } from '../../../packages/manager/src/state/restores/last-restore.ts'
import { openManager as openDirectory } from '../../../packages/manager/src/stores/disk/unlock-manager.ts'
import { openReplica } from '../../../packages/manager/src/stores/replicas/open-replica.ts'
import { createSecret } from '../../cluster/support/cluster-support.ts'
import { stillClock } from '../../raftlog-etcd/etcd-support.ts'

const call = { signal: new AbortController().signal }

type Connect = () => EtcdClient

/** Two replicas with one anchor. The second has a copy of the database from the time of the founding. */
async function forkedReplicas() {
  const [rollbackAnchor, unlockKey] = [memoryAnchor(), createUnlockKey()]
  const start = async (connect: Connect, acceptRollback: number | null = null) => {
    const stop = new AbortController()
    const { signal } = stop
    const log = { kind: 'replicas', connect, clusterId: null, rollbackAnchor, acceptRollback } as const
    const settings = { log, unlockKeys: [unlockKey], isVisitor: false } as const
    const { engine } = await openReplica(settings, { directory: tempDir(), ownCa: null, signal })
    const failures: unknown[] = []
    const store = await engine.openStore({ signal, fail: (error) => failures.push(error) })
    const close = async (): Promise<void> => {
      if (signal.aborted) return
      stop.abort()
      await engine.close()
    }
    onTestFinished(close)
    return { store, failures, close }
  }
  const [newest, older] = [memoryEtcd({ clock: stillClock() }), memoryEtcd({ clock: stillClock() })]
  const first = await start(newest.connect)
  const { kvs } = await newest.connect().range({ key: '/', end: '0' }, call)
  await older.connect().txn({ compare: [], success: kvs.map(({ key, value }) => ({ kind: 'put', key, value })) }, call)
  const second = await start(older.connect)
  return { first, second, rollbackAnchor, restart: async (accepted?: number) => await start(older.connect, accepted) }
}

it.each([
  ['shorter than', 0],
  ['as long as', 1],
  ['longer than', 2],
])(
  'a running replica stops if its forked state log is %s the log that the rollback anchor recorded',
  async (_, ownFrames) => {
    const { first, second, rollbackAnchor } = await forkedReplicas()
    await first.store.commit(() => [createSecret('before')])
    // This event counts as a revocation, so the replica advances the anchor.
    await first.store.commit((state) => planRestore(state, Date.now()).commands)
    const anchored = await rollbackAnchor.read()
    for (let at = 0; at < ownFrames; at += 1) await second.store.commit(() => [createSecret(`fork-${at}`)])
    await expect(second.store.commit((state) => planRestore(state, Date.now()).commands)).rejects.toThrowCode(
      'LOG_ROLLED_BACK',
    )
    expect(second.failures).toMatchObject([{ code: 'LOG_ROLLED_BACK' }])
    expect(await rollbackAnchor.read()).toEqual(anchored)
  },
)

it("accepting a rollback advances a replica's eviction sequence number once, and a restart does not advance the number again", async () => {
  const { first, second, rollbackAnchor, restart } = await forkedReplicas()
  await second.close()
  await first.store.commit((state) => planRestore(state, Date.now()).commands)
  await expect(restart()).rejects.toThrow('acceptRollback: 2 ')
  const before = Date.now()
  const { store } = await restart(2)
  const { sequence } = store.state().evictions
  expect(lastRestoreTimeOf(store.state())).toBeGreaterThanOrEqual(before)
  expect(await rollbackAnchor.read()).toMatchObject({ epoch: 2, index: 2n })
  expect((await restart(2)).store.state().evictions.sequence).toBe(sequence)
})

it('a manager that accepts an older copy of its data directory advances the eviction sequence number', async () => {
  const [directory, copy, anchor] = [join(tempDir(), 'm'), join(tempDir(), 'copy'), memoryAnchor()]
  const options = { directory, listen: '127.0.0.1:0', log: { anchor } }
  await (await openManager(options)).close()
  copyData(directory, copy)
  const manager = await openManager(options)
  await manager.secrets.create({ name: 'lost', value: 'heron' })
  await manager.close()
  rmSync(directory, { recursive: true })
  copyData(copy, directory)
  const before = Date.now()
  const anchoring = { anchor, [acceptRolledBackLog]: 2 }
  const { engine } = await openDirectory(directory, { ...call, wrapper: null, shared: null, anchoring, now: Date.now })
  onTestFinished(engine.close)
  const store = await engine.openStore({ ...call, fail: () => undefined })
  expect(lastRestoreTimeOf(store.state())).toBeGreaterThanOrEqual(before)
})
