import { parseNodeId, parseZone } from 'leastwise/identity/parts'
import { memoryLog } from 'leastwise/raftlog'
import { EtcdLogError } from 'leastwise/raftlog-etcd'
import type { SecretReport } from 'leastwise/swarm'
import { describe, expect, it, onTestFinished } from 'vitest'
import { manualClock } from '../../../../test/support/manual-clock.ts'
import { ClusterError } from '../../../packages/contract/src/errors.ts'
import { createNewCluster } from '../../../packages/manager/src/founding/new-cluster.ts'
import { createHealthConditionTracker } from '../../../packages/manager/src/operations/health/condition-tracker.ts'
import { listRefusedSecretConditions } from '../../../packages/manager/src/operations/health/find-conditions.ts'
import { createLogHealth } from '../../../packages/manager/src/operations/health/log-health.ts'
import type { LogEngine } from '../../../packages/manager/src/ports/engine.ts'
import type { StaleSecret } from '../../../packages/manager/src/secrets/sources/staleness.ts'
import { buildSecretReportCommands } from '../../../packages/manager/src/secrets/take-reports.ts'
import { decodeClusterSnapshot } from '../../../packages/manager/src/state/events/validate-events.ts'
import { createPresenceTracker } from '../../../packages/manager/src/state/nodes/presence-tracker.ts'
import { openStore } from '../../../packages/manager/src/state/store.ts'
import { createSecretWithId, nodeId, runTask } from '../../cluster/support/cluster-support.ts'

/** A manager with the secret db, and the events that it announces by itself. */
async function scene(kind: LogEngine['kind'] = 'file') {
  const stop = new AbortController()
  onTestFinished(() => {
    stop.abort()
  })
  const [clock, store] = [manualClock(), await openStore(memoryLog())]
  const cluster = await createNewCluster(clock.now())
  await store.commit(() => [...cluster.orders, createSecretWithId('s1', 'db')])
  const presence = createPresenceTracker(clock.now)
  const outer = { stale: [] as readonly StaleSecret[], upToDate: store.upToDate, probeWrite: () => Promise.resolve() }
  const events: object[] = []
  const engine = { kind, probeWrite: async () => await outer.probeWrite() } as LogEngine
  const parts = { ...clock, engine, store: { ...store, upToDate: async () => await outer.upToDate() } }
  const logHealth = createLogHealth(parts)
  const board = createHealthConditionTracker({
    ...{ ...parts, nodeId: cluster.nodeId, presence, logHealth },
    sources: { stale: () => outer.stale },
    reconciler: { conditions: () => [] },
    announce: (event) => void events.push(event),
  })
  board.run(stop.signal).catch(() => undefined)
  /** The events of the next 40 seconds. */
  const news = async () => {
    await clock.advance(40_000)
    return events.splice(0)
  }
  const update = async (value: number, more: object = {}) =>
    await store.commit(() => [
      {
        part: 'secrets',
        command: { type: 'update', id: 's1', value: Uint8Array.of(value), now: clock.now(), ...more },
      },
    ])
  const admit = async (number: number, zone: string) => {
    const id = parseNodeId(nodeId(number))
    const node = { nodeId: id, csr: id, publicKeyHash: id, zone: parseZone(zone), now: clock.now() }
    await store.commit(() => [
      { part: 'membership', command: { type: 'admit', role: 'worker', availability: 'active', ...node } },
    ])
    return id
  }
  return { clock, store, presence, outer, board, logHealth, news, update, admit }
}

const db = { secretId: 's1', secret: 'db' }

describe('health conditions: the condition-began and condition-ended events', () => {
  it('reports a secret whose value has expired', async () => {
    const { clock, news, update } = await scene()
    await update(2, { expiresAt: clock.now() + 60_000 })
    expect(await news()).toEqual([])
    expect(await news()).toEqual([{ event: 'condition-began', kind: 'secret-expired', ...db, version: 2 }])
    await update(3)
    expect(await news()).toEqual([{ event: 'condition-ended', kind: 'secret-expired', ...db }])
  })

  it('a secret that cannot be updated from its source is reported only once, even if the cause changes', async () => {
    const { outer, board, news } = await scene('etcd')
    outer.stale = [{ secretId: 's1', code: 'SOURCE_FAILED', cause: 'no answer', since: 5 }]
    expect(await news()).toEqual([
      { event: 'condition-began', kind: 'secret-stale', ...db, code: 'SOURCE_FAILED', reason: 'no answer' },
    ])
    outer.stale = [{ secretId: 's1', code: 'SECRET_UNKNOWN', cause: 'deleted', since: 5 }]
    expect([await news(), board.list()]).toMatchObject([[], [{ code: 'SECRET_UNKNOWN', since: 5 }]])
    outer.stale = []
    expect(await news()).toEqual([{ event: 'condition-ended', kind: 'secret-stale', ...db }])
  })

  it('reports a task that could not get a new secret value, and ends that condition when the task gets the value or is removed', async () => {
    const { store, news, update } = await scene()
    await store.commit(() => runTask('t1', 's1'))
    const report = async (state: SecretReport['state'], version: number) =>
      await store.commit((now) =>
        buildSecretReportCommands(
          now,
          nodeId(1),
          [{ taskId: 't1', secretId: 's1', version, state, at: 1, reason: 'unfit' }],
          1,
        ),
      )
    const subject = { kind: 'task-held-back', ...db, taskId: 't1' }
    await update(2)
    await report('refused', 2)
    expect(await news()).toEqual([
      { event: 'condition-began', ...subject, version: 2, nodeId: nodeId(1), reason: 'unfit' },
    ])
    expect(listRefusedSecretConditions(decodeClusterSnapshot((await store.snapshot(0n)).data))).toMatchObject([subject])
    await report('held', 2)
    expect(await news()).toEqual([{ event: 'condition-ended', ...subject }])
    await update(3)
    await report('refused', 3)
    expect(await news()).toMatchObject([{ event: 'condition-began', version: 3 }])
    await store.commit(() => [{ part: 'secrets', command: { type: 'release', taskId: 't1' } }])
    expect(await news()).toEqual([{ event: 'condition-ended', ...subject }])
  })

  it('reports a zone that has no ready worker, but not while a newly joined worker of that zone is still connecting', async () => {
    const { presence, board, news, admit } = await scene()
    const [one, two] = [await admit(1, 'db'), await admit(2, 'db')]
    expect(board.list()).toEqual([])
    for (const id of [one, two]) presence.set(id, 'ready')
    presence.set(one, 'down')
    expect(await news()).toEqual([])
    presence.set(two, 'disconnected')
    expect(await news()).toEqual([{ event: 'condition-began', kind: 'zone-not-ready', zone: 'db' }])
    const three = await admit(3, 'db')
    expect(await news()).toEqual([])
    presence.set(three, 'ready')
    await admit(4, 'never-connects')
    expect(await news()).toEqual([
      { event: 'condition-ended', kind: 'zone-not-ready', zone: 'db' },
      { event: 'condition-began', kind: 'zone-not-ready', zone: 'never-connects' },
    ])
  })

  it('reports a shared log that refuses writes or does not confirm them', async () => {
    const { outer, news } = await scene('postgres')
    const ended = [{ event: 'condition-ended', kind: 'log-unwritable' }]
    outer.probeWrite = () => Promise.reject(new EtcdLogError('ETCD_FULL', 'the disk is full'))
    const began = { event: 'condition-began', kind: 'log-unwritable' }
    expect(await news()).toEqual([{ ...began, code: 'ETCD_FULL', reason: 'the disk is full' }])
    outer.probeWrite = () => Promise.resolve()
    expect(await news()).toEqual(ended)
    let confirm = (): void => undefined
    outer.probeWrite = () => new Promise((resolve) => (confirm = resolve))
    expect(await news()).toEqual([{ ...began, reason: 'no answer' }])
    outer.probeWrite = () => Promise.resolve()
    confirm()
    expect(await news()).toEqual(ended)
  })

  it('counts a manager as cut off after 10 seconds without its log', async () => {
    const { clock, store, outer, logHealth } = await scene('postgres')
    outer.upToDate = () => Promise.reject(new Error('refused'))
    await clock.advance(8000)
    expect(logHealth.isCutOff()).toBe(false)
    await clock.advance(30_000)
    expect(logHealth.isCutOff()).toBe(true)
    outer.upToDate = store.upToDate
    await clock.advance(16_000)
    expect(logHealth.isCutOff()).toBe(false)
  })

  it('reports a shared log that refuses requests or does not answer', async () => {
    const { store, outer, news } = await scene('etcd')
    outer.upToDate = async () => {
      await Promise.reject(new ClusterError('LOCKED', 'refused'))
    }
    expect(await news()).toEqual([{ event: 'condition-began', kind: 'log-unreachable', code: 'LOCKED' }])
    outer.upToDate = async () => {
      await new Promise(() => undefined)
    }
    expect(await news()).toEqual([])
    outer.upToDate = store.upToDate
    expect(await news()).toEqual([{ event: 'condition-ended', kind: 'log-unreachable' }])
  })
})
