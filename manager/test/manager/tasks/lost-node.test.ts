import { expect, it } from 'vitest'
import { createTestClock } from '../../../packages/cluster/src/testing/test-clock.ts'
import type { TaskWithNodeState } from '../../../packages/contract/src/answers/tasks.ts'
import { waitUntilNodeLost } from '../../../packages/manager/src/tasks/wait-for-end.ts'

it('a manager does not report a node as lost while the manager cannot reach the state log', async () => {
  let reads = 0
  const upToDate = async (): Promise<void> => {
    reads += 1
    await (reads < 3 ? Promise.reject(new Error('etcd is away')) : Promise.resolve())
  }
  const inspect = () => ({ state: 'running', message: '', nodeState: 'unknown' }) as TaskWithNodeState
  const lost = waitUntilNodeLost(
    { store: { upToDate }, clock: createTestClock(), inspect },
    1,
    new AbortController().signal,
  )
  await expect(lost).rejects.toMatchObject({ code: 'NODE_LOST' })
  expect(reads).toBe(3)
})
