import { memoryLog } from 'leastwise/raftlog'
import { createTestbed } from 'leastwise/testing'
import { expect, it, onTestFinished } from 'vitest'
import { followAssignmentSets } from '../../../packages/manager/src/server/assignments/assignment-sets.ts'
import { emptyCluster, snapshotEventsOf } from '../../../packages/manager/src/state/cluster-decider.ts'
import { applyEntry, decodeClusterSnapshot } from '../../../packages/manager/src/state/events/validate-events.ts'
import { listTasks } from '../../../packages/manager/src/state/parts/tasks/task-list.ts'
import { openStore } from '../../../packages/manager/src/state/store.ts'
import stored from '../../vectors/cluster/task-order.json' with { type: 'json' }

it('tasks that are created in the same millisecond start, and are listed, in the order of their creation', async () => {
  const bed = createTestbed()
  onTestFinished(bed.close)
  const manager = await bed.openManager({ directory: 'manager', listen: '127.0.0.1:4242' })
  const { token } = await manager.tokens.create({ role: 'worker' })
  const node = await bed.openNode({ directory: 'node', managers: [manager.address], token, maxTasks: 1 })
  const started: unknown[] = []
  node.run(({ spec }) => void started.push(spec))
  const specs = Array.from({ length: 200 }, (_, at) => at)
  const tasks = await Promise.all(specs.map((spec) => manager.tasks.create({ nodeId: node.id, spec })))
  await Promise.all(tasks.map(({ id }) => manager.tasks.ended(id)))
  expect(new Set(tasks.map(({ createdAt }) => createdAt)).size).toBeLessThan(specs.length)
  expect(started).toEqual(specs)
  expect(manager.tasks.list().map(({ spec }) => spec)).toEqual(specs)
})

it("a node gets its tasks in the order of their creation, even if the managers' clocks differ", async () => {
  const store = await openStore(memoryLog())
  for (const [id, now] of Object.entries({ c: 2, b: 2, a: 1 }))
    await store.commit(() => [
      { part: 'tasks', command: { type: 'run', id, nodeId: 'n1', command: ['true'], secrets: [], now } },
    ])
  const sets = followAssignmentSets(store, 'n1')
  expect((await sets.next()).value?.changes).toMatchObject(['c', 'b', 'a'].map((id) => ({ item: { task: { id } } })))
  await sets.return?.()
})

it('the order of tasks can be read from a stored state log and from a stored snapshot', () => {
  const log = stored.entries.reduce((state, entry) => applyEntry(state, Buffer.from(entry)).state, emptyCluster)
  for (const { tasks } of [log, decodeClusterSnapshot(Buffer.from(stored.snapshot))]) {
    expect(listTasks(tasks).map(({ id }) => id)).toEqual(['c', 'b', 'a'])
    expect(tasks.lastSequence).toBe(4)
  }
})

it('a snapshot stores the order of tasks in events that release 0.1 knows', () => {
  const events = [...snapshotEventsOf(decodeClusterSnapshot(Buffer.from(stored.snapshot)))]
  const types = events.flatMap((one) => (one.part === 'tasks' ? [one.event.type] : []))
  expect(types).toEqual(['task-created', 'task-created', 'task-created'])
})
