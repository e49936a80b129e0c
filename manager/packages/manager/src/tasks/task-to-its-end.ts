import { setTimeout as pause } from 'node:timers/promises'
import {
  ClusterError,
  errorCodeOf,
  type TaskLine,
  type TaskProgress,
  type TaskWithNodeState,
} from '@leastwise/contract'
import { hasTaskEnded, hasTaskStarted, type TaskRecord } from '../state/parts/tasks/task-list.ts'
import {
  followOutputUntilTaskEnds,
  splitOutputIntoLines,
  type TaskLinesOptions,
  TIMESTAMP_RESOLUTION_MS,
} from './task-lines.ts'
import { watchTask } from './watch-task.ts'

/** The pause between two attempts to read output, if the node refuses the request immediately. */
const RETRY_PAUSE_MS = 1_000
/** How often the state of a task's node is checked. */
const NODE_POLL_INTERVAL_MS = 1_000

/** Options of {@link followTaskUntilEnd}. */
export interface FollowTaskOptions extends TaskLinesOptions {
  readonly answerOf: (task: TaskRecord) => TaskWithNodeState
  readonly now: () => number
}

/**
 * Yields a task's output as it arrives. The function also yields the task's status: at the start, whenever the task's
 * node disconnects or reconnects, and at the end. While the node is disconnected, the function waits.
 *
 * @throws ClusterError `NOT_FOUND` if the task or its node is removed before the task ends.
 */
export async function* followTaskUntilEnd(
  { store, logs, answerOf, now: clock }: FollowTaskOptions,
  id: string,
  signal: AbortSignal,
): AsyncGenerator<TaskLine | TaskProgress, void, void> {
  const taskOnce = async (isSo: (task: TaskRecord) => boolean): Promise<TaskRecord> => {
    for await (const task of watchTask(store, id, signal)) {
      if (task === null || task.state === 'orphaned') break
      if (isSo(task)) return task
    }
    signal.throwIfAborted()
    throw new ClusterError('NOT_FOUND', `the task ${id} was removed before it had ended`)
  }
  const now = async (): Promise<TaskRecord> => await taskOnce(() => true)
  const gap = (): TaskLine => ({ stream: 'stderr', at: clock(), text: '', missed: true })

  const first = answerOf(await now())
  let isAway = first.nodeState !== undefined
  let look: Promise<null> | null = null
  /**
   * Waits for the promise `waiting`, and returns its result. Meanwhile, yields the task's status whenever its node
   * disconnects or reconnects.
   */
  const telling = async function* <T extends object>(waiting: Promise<T>): AsyncGenerator<TaskProgress, T, void> {
    for (;;) {
      look ??= pause(NODE_POLL_INTERVAL_MS, null, { signal })
      const come = await Promise.race([waiting, look])
      if (come !== null) return come
      look = null
      const record = await now()
      const task = answerOf(record)
      if (hasTaskEnded(record) || isAway === (task.nodeState !== undefined)) continue
      isAway = !isAway
      yield { task, hasEnded: false, ...(isAway ? {} : { isBack: true }) }
    }
  }

  // The first status is skipped for a task that has already ended. The task's end is reported only once, after all of
  // its output.
  if (!hasTaskEnded(await now())) yield { task: first, hasEnded: false }
  const { nodeId, state } = yield* telling(taskOnce(hasTaskStarted))
  let [since, isRead] = [0, state === 'rejected']
  while (!isRead) {
    try {
      const outputs = followOutputUntilTaskEnds({ store, logs }, { id, nodeId }, { since, signal })
      for (;;) {
        const { value: output, done } = yield* telling(outputs.next())
        if (done === true) break
        since = output.at + TIMESTAMP_RESOLUTION_MS
        for (const { missed, ...line } of splitOutputIntoLines(output)) {
          // Missing output is reported on stderr, since the caller may be writing stdout to a file.
          if (missed === true) yield gap()
          yield line
        }
      }
      isRead = true
    } catch (error) {
      signal.throwIfAborted()
      // A restarted worker has lost the task's output, but still reports how the task has ended.
      if (errorCodeOf(error) === 'OUTPUT_FORGOTTEN' || hasTaskEnded(await now())) {
        yield gap()
        isRead = true
      } else yield* telling(pause(RETRY_PAUSE_MS, {}, { signal }))
    }
  }
  yield { task: answerOf(yield* telling(taskOnce(hasTaskEnded))), hasEnded: true }
}
