import { parseNodeId } from 'leastwise/identity'
import { memoryLog } from 'leastwise/raftlog'
import { expect, it } from 'vitest'
import type { ManagerAnnouncement } from '../../../packages/contract/src/events/events.ts'
import { createNewCluster } from '../../../packages/manager/src/founding/new-cluster.ts'
import { announceRemovalsAndTaskEnds } from '../../../packages/manager/src/state/announce-ends.ts'
import { evolveCluster } from '../../../packages/manager/src/state/cluster-decider.ts'
import type { ClusterCommand } from '../../../packages/manager/src/state/cluster-state.ts'
import { buildEvictionCommands } from '../../../packages/manager/src/state/nodes/eviction-commands.ts'
import { type ClusterStore, openStore } from '../../../packages/manager/src/state/store.ts'
import { nodeId } from '../../cluster/support/cluster-support.ts'

const now = Date.now()
const [ONE, TWO] = [nodeId(1), nodeId(2)]
const ended = { event: 'task-ended', nodeId: ONE }

const admit = (id: string): ClusterCommand => ({
  part: 'membership',
  command: { type: 'admit', nodeId: parseNodeId(id), role: 'worker', csr: 'csr', publicKeyHash: id, now },
})
const run = (id: string): ClusterCommand => ({
  part: 'tasks',
  command: { type: 'run', id, nodeId: ONE, command: ['true'], secrets: [], now },
})
const report = (id: string, state: 'failed' | 'rejected' | 'running' | 'shutdown'): ClusterCommand => ({
  part: 'tasks',
  command: { type: 'report', id, nodeId: ONE, state, exitCode: state === 'failed' ? 3 : null, message: 'heron', now },
})

async function storeWith(...commands: readonly ClusterCommand[]): Promise<ClusterStore> {
  const store = await openStore(memoryLog())
  const { orders } = await createNewCluster(now)
  await store.commit(() => [...orders, admit(ONE), ...commands])
  return store
}

function announcedBy(store: Pick<ClusterStore, 'onChange'>): readonly ManagerAnnouncement[] {
  const announced: ManagerAnnouncement[] = []
  announceRemovalsAndTaskEnds(store, (announcement) => announced.push(announcement))
  return announced
}

const announcedAt = (change: Parameters<Parameters<ClusterStore['onChange']>[0]>[0]): readonly ManagerAnnouncement[] =>
  announcedBy({
    onChange: (listener) => {
      listener(change)
    },
  })

it('the manager emits task-ended even if one commit both ends and removes the task', async () => {
  const store = await storeWith({ part: 'tasks', command: { type: 'set-history', limit: 1 } }, run('a'), run('b'))
  const announced = announcedBy(store)
  await store.commit(() => [report('a', 'running')])
  expect(announced).toEqual([])
  await store.commit(() => [report('a', 'failed'), report('b', 'rejected')])
  const removal = { part: 'tasks', command: { type: 'remove', id: 'c' } } as const
  await Promise.all([run('c'), report('c', 'shutdown'), removal].map((command) => store.commit(() => [command])))
  expect(announced).toEqual([
    { ...ended, taskId: 'a', state: 'failed', exitCode: 3 },
    { ...ended, taskId: 'b', state: 'rejected', exitCode: null },
    { ...ended, taskId: 'c', state: 'shutdown', exitCode: null },
  ])
})

it('a manager that loads a newer snapshot emits events only for changes that the manager has not seen before', async () => {
  const store = await storeWith(run('old'), report('old', 'failed'), run('living'), admit(nodeId(3)))
  const before = await store.commit((state) => buildEvictionCommands(state, nodeId(3), 'earlier', now))
  await store.commit(() => [run('new'), report('new', 'failed'), admit(TWO)])
  const after = await store.commit((state) => buildEvictionCommands(state, TWO, 'later', now))
  expect(announcedAt({ before, after, events: null })).toEqual([
    { event: 'node-removed', nodeId: TWO, reason: 'later' },
    { ...ended, taskId: 'new', state: 'failed', exitCode: 3 },
  ])
})

it("a task is reported as orphaned when a manager of release 0.2 removes the task's node", async () => {
  const before = (await storeWith(run('living'), run('old'), report('old', 'failed'))).state()
  const eviction = { type: 'node-evicted', nodeId: parseNodeId(ONE), reason: 'gone', at: now, until: now + 1 } as const
  const events = [
    { part: 'membership', event: eviction },
    { part: 'tasks', event: { type: 'node-forgotten', nodeId: ONE } },
  ] as const
  const after = events.reduce(evolveCluster, before)
  expect(announcedAt({ before, after, events })).toEqual([
    { event: 'node-removed', nodeId: ONE, reason: 'gone' },
    { ...ended, taskId: 'living', state: 'orphaned', exitCode: null },
  ])
})
