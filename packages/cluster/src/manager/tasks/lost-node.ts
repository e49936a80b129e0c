import type { Clock } from '@leastwise/identity'
import type { AwaitedTask } from '../../contract/answers.ts'
import { DEFAULT_STOP_GRACE_MS } from '../../contract/stop-grace.ts'
import { ClusterError } from '../../errors.ts'
import { deadlineOf } from '../../system/deadline.ts'
import { isBeingStopped } from '../state/parts/task-list.ts'
import type { Store } from '../state/store.ts'

const LOOK_MS = 250

interface LostNodeOptions {
  readonly store: Pick<Store, 'upToDate'>
  readonly clock: Clock
  /** The task with the state of its node. */
  readonly inspect: () => AwaitedTask
}

/**
 * Waits until the node of a task has been disconnected for `lostAfterMs`. A worker that is stopping also gets the
 * task's grace period. A manager that cannot reach its log knows nothing about the node, and keeps waiting.
 *
 * @throws ClusterError `NODE_LOST` when the wait ends.
 */
export async function untilLost(
  { store, clock, inspect }: LostNodeOptions,
  lostAfterMs: number,
  signal: AbortSignal,
): Promise<never> {
  const isAway = (): boolean => inspect().nodeState !== undefined
  const staysAway = async (ms: number): Promise<boolean> => {
    using deadline = deadlineOf(signal, ms, clock)
    while (isAway()) {
      signal.throwIfAborted()
      if (deadline.signal.aborted) return true
      await clock.sleep(LOOK_MS, { signal: deadline.signal }).catch(() => undefined)
    }
    return false
  }
  const isLost = async (): Promise<boolean> => {
    if (!(await staysAway(lostAfterMs))) return false
    const task = inspect()
    if (isBeingStopped(task) && !(await staysAway(task.stopGraceMs ?? DEFAULT_STOP_GRACE_MS))) return false
    return await store.upToDate().then(isAway, () => false)
  }
  while (!(await isLost())) await clock.sleep(LOOK_MS, { signal })
  throw new ClusterError('NODE_LOST', 'the node of the task is away; remove the task before you make it again')
}
