import type { TaskStatusUpdate } from 'leastwise/swarm'
import { expect, it, onTestFinished } from 'vitest'
import { createSwarmManager } from '../../../packages/manager/src/server/swarm-manager.ts'
import type { ClusterCommand } from '../../../packages/manager/src/state/cluster-state.ts'
import { createPresenceTracker } from '../../../packages/manager/src/state/nodes/presence-tracker.ts'
import { listTasks } from '../../../packages/manager/src/state/parts/tasks/task-list.ts'
import { openSharedStore } from '../../../packages/manager/src/stores/shared/shared-store.ts'
import { nodeId } from '../../cluster/support/cluster-support.ts'
import { testCluster } from '../../raftlog-etcd/etcd-support.ts'

const NODE = nodeId(1)

const run = (id: string): ClusterCommand => ({
  part: 'tasks',
  command: { type: 'run', id, nodeId: NODE, command: ['true'], secrets: [], now: 0 },
})
const running = (taskId: string): TaskStatusUpdate => ({
  ...{ taskId, state: 'running', at: 0 },
  ...{ message: '', error: '', exitCode: null, pid: 1 },
})

/** Two managers on one log. After `lag`, the second gets no entry until it asks for the end of the log. */
async function twoManagers() {
  const stop = new AbortController()
  onTestFinished(() => {
    stop.abort()
  })
  const cluster = testCluster()
  const first = await cluster.create('m1')
  await first.membership.admit({ id: 'm2', publicKey: cluster.parts('m2').member.key.publicKey })
  const log = await cluster.open('m2')
  let [held, release] = [Promise.resolve(), (): void => undefined]
  const slow: Pick<typeof log, 'follow' | 'refresh'> = {
    follow: async function* (options) {
      for await (const step of log.follow(options)) {
        await held
        yield step
      }
    },
    refresh: async (options) => {
      const head = await log.refresh(options)
      release()
      return head
    },
  }
  const options = { signal: stop.signal, fail: () => undefined }
  return {
    other: await openSharedStore(first, options),
    store: await openSharedStore({ ...log, ...slow }, options),
    signal: stop.signal,
    lag: () => {
      held = new Promise((resolve) => (release = resolve))
    },
  }
}

it.each([
  ['an empty report', []],
  ['a report that changes a task', [running('kept')]],
  ['a report that changes nothing', [running('unknown')]],
])('a manager that lags behind the log answers %s only when it knows of each earlier removal', async (_, updates) => {
  const { other, store, signal, lag } = await twoManagers()
  const parts = { store, presence: createPresenceTracker(), now: () => 0, announce: () => undefined }
  const manager = createSwarmManager(parts as Parameters<typeof createSwarmManager>[0] & typeof parts)
  await store.commit(() => [run('kept'), run('removed')])
  lag()
  await other.commit(() => [{ part: 'tasks', command: { type: 'remove', id: 'removed' } }])
  const taskIds = (): string[] => listTasks(store.state().tasks).map(({ id }) => id)
  expect(taskIds()).toContain('removed')
  await manager.taskStatus({ nodeId: NODE, sessionId: 's' }, updates, { signal })
  expect(taskIds()).toEqual(['kept'])
})
