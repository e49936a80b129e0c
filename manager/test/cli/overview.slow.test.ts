import { PassThrough } from 'node:stream'
import { type NodeId, parseNodeId } from 'leastwise/identity'
import { memoryLog } from 'leastwise/raftlog'
import { createId } from 'leastwise/tokens'
import { systemRandom } from 'leastwise/tokens/node'
import { expect, it } from 'vitest'
import { manualClock } from '../../../test/support/manual-clock.ts'
import { overviewCommand } from '../../packages/cli/src/commands/overview-command.ts'
import type { OutputStyle } from '../../packages/cli/src/flags/command.ts'
import { describeRootRotation } from '../../packages/cli/src/output/root-in-words.ts'
import { createOutputStyle } from '../../packages/cli/src/output/style.ts'
import type { RootAnswer } from '../../packages/contract/src/answers/ca.ts'
import type { OverviewAnswer } from '../../packages/contract/src/answers/health.ts'
import { ClusterError } from '../../packages/contract/src/errors.ts'
import { VERSION } from '../../packages/contract/src/system/version.ts'
import { createNewCluster } from '../../packages/manager/src/founding/new-cluster.ts'
import { buildDuplicatedIdentityCommands } from '../../packages/manager/src/nodes/approval-reason.ts'
import {
  createHealthConditionTracker,
  type HealthConditionTrackerOptions,
} from '../../packages/manager/src/operations/health/condition-tracker.ts'
import { createLogHealth } from '../../packages/manager/src/operations/health/log-health.ts'
import { buildOverview, buildOverviewWithLiveWarnings } from '../../packages/manager/src/operations/health/overview.ts'
import type { OperationContext } from '../../packages/manager/src/operations/operation-context.ts'
import { createPresenceTracker } from '../../packages/manager/src/state/nodes/presence-tracker.ts'
import { openStore } from '../../packages/manager/src/state/store.ts'
import { MAX_STORED_BYTES } from '../../packages/manager/src/state/stored-size.ts'
import { createSecretWithId, runTask } from '../cluster/support/cluster-support.ts'

const DAY_MS = 86_400_000

const page = (cluster: OverviewAnswer): readonly string[] => {
  const show = overviewCommand.show as (answer: object, style: OutputStyle) => string
  return show({ state: 'ready', clusterId: 'c1', cluster }, createOutputStyle(new PassThrough())).split('\n')
}

it('the cluster overview shows warnings first, and counts workers by zone and state', async () => {
  const start = Date.now()
  let now = start
  const store = await openStore(memoryLog())
  const { orders, nodeId } = await createNewCluster(now)
  await store.commit(() => orders)
  const presence = createPresenceTracker(() => now)
  const admit = async (zone: string | null, days: number): Promise<NodeId> => {
    const id = parseNodeId(createId(systemRandom))
    const request = { nodeId: id, csr: `csr of ${id}`, now }
    const serial = Buffer.from(id).toString('hex').slice(0, 40)
    const recorded = { ...request, certificate: 'pem', serial, notAfter: now + days * DAY_MS }
    await store.commit(() => [
      {
        part: 'membership',
        command: {
          ...{ type: 'admit', ...request, role: 'worker', publicKeyHash: id, availability: 'active' },
          ...(zone === null ? {} : { zone: zone as never }),
        },
      },
      { part: 'membership', command: { type: 'record-certificate', ...recorded } },
    ])
    presence.set(id, 'ready')
    return id
  }
  const overview = (): OverviewAnswer =>
    buildOverview({
      ...{ nodeId, store, presence, now: () => now, rootSigner: null, engine: {} },
      issuing: { load: () => ({ issueLatencyMs: 1, queueDepth: 0 }) },
    } as unknown as OperationContext)

  const [late, , cloned] = [await admit('db', 30), await admit('db', 90), await admit(null, 90)]
  presence.set(late, 'down')
  expect(overview().warnings).toEqual([])
  expect(overview().workers).toEqual([
    { zone: 'db', state: 'down', count: 1 },
    { zone: 'db', state: 'ready', count: 1 },
    { zone: null, state: 'ready', count: 1 },
  ])

  await store.commit((state) => buildDuplicatedIdentityCommands(state, cloned, now))
  now += 28 * DAY_MS
  const seen = overview()
  expect(seen.warnings).toEqual([
    { kind: 'nodes-duplicated', count: 1, some: [cloned] },
    { kind: 'certificates-ending', count: 1, some: [late], at: start + 30 * DAY_MS },
  ])
  expect(page(seen).slice(0, 4)).toEqual([
    `! Two machines use the identity of one node: ${cloned}. Switch one of them off, then: leastwise node approve NODE`,
    `! 1 node did not renew in time, and the first certificate ends in 2d: ${late}`,
    '',
    'Cluster c1 is ready.',
  ])
  expect(page(seen).slice(-5)).toEqual([
    'WORKERS  READY  DOWN  DUPLICATED',
    'zone db  1      1     -',
    'no zone  -      -     1',
    '',
    'There are no tasks.',
  ])
  await store.commit(() => [
    createSecretWithId('s1', 'db'),
    ...['t1', 't2', 't3'].flatMap((id) => runTask(id, 's1', late)),
    {
      part: 'tasks',
      command: { type: 'report', id: 't1', nodeId: late, state: 'failed', exitCode: 1, message: '', now },
    },
  ])
  expect(page(overview()).slice(-2)).toEqual(['TASKS  ASSIGNED  FAILED', 'all    2         1'])
  expect(overview().managers).toMatchObject([{ id: nodeId, version: VERSION }])
  expect(
    page(overview())
      .find((line) => line.startsWith(nodeId))
      ?.split(' ')
      .at(-1),
  ).toBe(VERSION)
  // The version of another manager may be unknown.
  const managers = overview().managers.map(({ version: _, ...manager }) => manager)
  expect(page({ ...overview(), managers }).find((line) => line.startsWith(nodeId))).toMatch(/ -$/)
  now += 3 * DAY_MS
  expect(page(overview())[1]).toContain('the first certificate has ended')
})

it('the cluster overview warns if the state log is unreachable or certificate signing is delayed', async () => {
  const store = await openStore(memoryLog())
  const { orders, nodeId } = await createNewCluster(Date.now())
  await store.commit(() => orders)
  let putOff = { requests: 0, code: null as string | null }
  const clock = manualClock(Date.now())
  const seen = async (upToDate: () => Promise<void>): Promise<OverviewAnswer> => {
    const parts = {
      ...{ nodeId, store: { ...store, upToDate }, presence: createPresenceTracker(), ...clock, rootSigner: null },
      issuing: { load: () => ({ issueLatencyMs: 1, queueDepth: 0 }), putOff: () => putOff },
      sources: { stale: () => [] },
      reconciler: { conditions: () => [] },
      announce: () => undefined,
      engine: {},
    } as unknown as HealthConditionTrackerOptions & OperationContext
    const overview = buildOverviewWithLiveWarnings({
      ...parts,
      conditions: createHealthConditionTracker({ ...parts, logHealth: createLogHealth(parts) }),
    })
    await clock.advance(2000)
    return await overview
  }
  expect((await seen(store.upToDate)).warnings).toEqual([])
  const refused = await seen(async () => {
    await Promise.reject(new ClusterError('LOCKED', 'why it cannot'))
  })
  expect(page(refused)[0]).toMatch(/^! The log cannot be reached \(LOCKED\): tasks go on, and nothing can be changed/)
  const silent = await seen(async () => {
    await new Promise(() => undefined)
  })
  expect(silent.warnings).toMatchObject([{ kind: 'log-unreachable' }])
  expect(page(silent)).toContain('Cluster c1 is degraded.')
  putOff = { requests: 2, code: 'EXTERNAL_CA_UNREACHABLE' }
  expect(page(await seen(store.upToDate))[0]).toBe(
    '! 2 nodes wait for a certificate, which cannot be signed now (EXTERNAL_CA_UNREACHABLE)',
  )
})

it('the cluster overview warns when secrets and tasks take four fifths of their space', async () => {
  const store = await openStore(memoryLog())
  const { orders, nodeId } = await createNewCluster(Date.now())
  await store.commit(() => orders)
  const overview = (fraction: number): OverviewAnswer =>
    buildOverview({
      ...{ nodeId, presence: createPresenceTracker(), now: Date.now, rootSigner: null, engine: {} },
      store: { ...store, state: () => ({ ...store.state(), storedBytes: MAX_STORED_BYTES * fraction }) },
      issuing: { load: () => ({ issueLatencyMs: 1, queueDepth: 0 }) },
    } as unknown as OperationContext)
  expect(overview(0.79).warnings).toEqual([])
  expect(page(overview(0.81))[0]).toMatch(/^! Secrets and tasks will soon fill the log/)
})

it('the status of a root rotation tells the operator what to do next', () => {
  const root: RootAnswer = {
    ...({ phase: 'reissuing', abort: 'reverts' } as const),
    ...{ affected: 3, converged: 2, remaining: 1, etaMs: 0, pacePerSecond: 30, stragglers: [] },
    blockers: [{ code: 'dead-nodes', fatal: false, nodes: ['n1'], until: 0 }],
  }
  const words = (more: Partial<RootAnswer> = {}): string =>
    describeRootRotation({ ...root, ...more }, { instant: (at) => `<${at}>` }).join('\n')
  expect(words()).toMatch(/2 of 3 nodes have renewed, and the others need 1s\..*leastwise root abort/s)
  expect(words()).toMatch(/leastwise node rm: n1\. They are removed at <0>$/)
  const blockers = [...root.blockers, { code: 'too-many-stragglers', fatal: true, nodes: ['n1'], until: null }] as const
  expect(words({ blockers })).toMatch(/have renewed\.\n.*\nIt waits\. More nodes are missing .*: n1$/)
  expect(words({ phase: 'idle', blockers: [] })).toMatch(/^There is no root rotation\. .*$/)
})
