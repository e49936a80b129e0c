import { type Clock, createDeadline, joinSignals } from '@leastwise/base'
import { ClusterError, DEFAULT_STOP_GRACE_MS, type TaskWithNodeState } from '@leastwise/contract'
import { findTask, hasTaskEnded, isStoppingForWorkerShutdown, type TaskRecord } from '../state/parts/tasks/task-list.ts'
import type { ClusterStore } from '../state/store.ts'
import { watchTask } from './watch-task.ts'

const POLL_INTERVAL_MS = 250

interface WaitForTaskEndOptions {
  readonly store: Pick<ClusterStore, 'follow' | 'state' | 'upToDate'>
  readonly clock: Clock
  /** Returns the task with the state of its node. */
  readonly inspect: () => TaskWithNodeState
}

/**
 * Waits until the node of a task has been disconnected for `lostAfterMs`. If the worker is shutting down, the task's
 * grace period is added to that time. A manager that cannot reach the state log does not know the node's state, and
 * keeps waiting.
 *
 * @throws ClusterError `NODE_LOST` when the wait ends.
 */
export async function waitUntilNodeLost(
  { store, clock, inspect }: Omit<WaitForTaskEndOptions, 'store'> & { readonly store: Pick<ClusterStore, 'upToDate'> },
  lostAfterMs: number,
  signal: AbortSignal,
): Promise<never> {
  const isAway = (): boolean => inspect().nodeState !== undefined
  const staysAway = async (ms: number): Promise<boolean> => {
    using deadline = createDeadline(signal, ms, clock)
    while (isAway()) {
      signal.throwIfAborted()
      if (deadline.signal.aborted) return true
      await clock.sleep(POLL_INTERVAL_MS, { signal: deadline.signal }).catch(() => undefined)
    }
    return false
  }
  const isLost = async (): Promise<boolean> => {
    if (!(await staysAway(lostAfterMs))) return false
    const task = inspect()
    if (isStoppingForWorkerShutdown(task) && !(await staysAway(task.stopGraceMs ?? DEFAULT_STOP_GRACE_MS))) return false
    return await store.upToDate().then(isAway, () => false)
  }
  while (!(await isLost())) await clock.sleep(POLL_INTERVAL_MS, { signal })
  throw new ClusterError('NODE_LOST', 'the node of the task is away; remove the task before you make it again')
}

/**
 * Waits until a task has ended.
 *
 * @throws ClusterError `NOT_FOUND` if the task or its node is removed first, `NODE_LOST` if its node is away for
 * `lostAfterMs`.
 */
export async function waitForTaskEnd(
  options: WaitForTaskEndOptions,
  { id, lostAfterMs }: { readonly id: string; readonly lostAfterMs: number | undefined },
  signal: AbortSignal,
): Promise<TaskRecord> {
  const { store } = options
  // Another manager may have just created the task.
  if (findTask(store.state().tasks, id) === null && !signal.aborted) await store.upToDate()
  const isKnown = findTask(store.state().tasks, id) !== null
  const over = new AbortController()
  using joined = lostAfterMs === undefined ? null : joinSignals(signal, over.signal)
  const until = joined?.signal ?? signal
  if (lostAfterMs !== undefined && isKnown)
    waitUntilNodeLost(options, lostAfterMs, until).catch((error: unknown) => {
      over.abort(error)
    })
  try {
    for await (const task of watchTask(store, id, until)) {
      if (task === null || task.state === 'orphaned') break
      if (hasTaskEnded(task)) return task
    }
    until.throwIfAborted()
    throw new ClusterError(
      'NOT_FOUND',
      isKnown
        ? 'the task was removed before it ended, or its node was'
        : 'there is no such task; look at the list of tasks',
    )
  } finally {
    if (lostAfterMs !== undefined) over.abort()
  }
}
