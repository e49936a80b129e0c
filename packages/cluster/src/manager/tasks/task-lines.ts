import { setTimeout as pause } from 'node:timers/promises'
import { isEvicted } from '@leastwise/identity'
import { type LogBroker, SwarmError, type TaskOutput } from '@leastwise/swarm'
import { ClusterError } from '../../errors.ts'
import { findTask, hasBegun, hasEnded, type TaskRecord } from '../state/parts/task-list.ts'
import type { Store } from '../state/store.ts'
import { watchTask } from './watch-task.ts'

/** A line that a task has printed. */
export interface TaskLine {
  readonly stream: 'stderr' | 'stdout'
  /** Epoch milliseconds. */
  readonly at: number
  /** With its line feed; one of more than 16 KiB comes in parts. */
  readonly text: string
  /** What the task has printed before it is not kept any more. */
  readonly missed?: true
}

/** Where lines come from. */
export interface TaskLinesOptions {
  readonly store: Pick<Store, 'follow' | 'state'>
  readonly logs: Pick<LogBroker, 'read'>
}

const unknown = (): ClusterError => new ClusterError('NOT_FOUND', 'there is no such task; look at the list of tasks')

/** The task once it has begun, or as it is for whoever does not wait. */
async function begunTask(store: TaskLinesOptions['store'], id: string, wait: boolean, signal: AbortSignal) {
  let task: TaskRecord | null = findTask(store.state().tasks, id)
  if (task === null) throw unknown()
  if (!wait || hasBegun(task)) return task
  for await (task of watchTask(store, id, signal)) if (task === null || hasBegun(task)) break
  signal.throwIfAborted()
  if (task === null) throw unknown()
  return task
}

/** A part of what a task has printed, line by line. */
export function* linesOf({ stream, at, data, missed }: TaskOutput): Generator<TaskLine, void, void> {
  let isFirst = true
  for (const text of Buffer.from(data)
    .toString('utf8')
    .split(/(?<=\n)/)) {
    yield { stream, at: Math.trunc(at), text, ...(isFirst && missed !== undefined ? { missed: true } : {}) }
    isFirst = false
  }
}

/** So long after the end of a task more of its output may come. */
const QUIET_MS = 2_000

/**
 * What a task prints until it has ended. Stock engines do not end what is followed: there it ends when the task has, and has printed nothing for a while.
 *
 * @throws SwarmError `OUTPUT_FORGOTTEN`, `OUTPUT_UNREACHABLE`
 */
export async function* outputToItsEnd(
  { store, logs }: TaskLinesOptions,
  { id, nodeId }: Pick<TaskRecord, 'id' | 'nodeId'>,
  { since, signal }: { readonly since: number; readonly signal: AbortSignal },
): AsyncGenerator<TaskOutput, void, void> {
  const over = new AbortController()
  const until = AbortSignal.any([signal, over.signal])
  let quietSince = Number.POSITIVE_INFINITY
  const endQuiet = async (): Promise<void> => {
    for await (const task of watchTask(store, id, until)) if (task === null || hasEnded(task)) break
    do await pause(QUIET_MS / 4, undefined, { signal: until })
    while (performance.now() - quietSince < QUIET_MS)
    over.abort()
  }
  endQuiet().catch(() => undefined)
  try {
    quietSince = performance.now()
    for await (const output of logs.read({ nodeId, taskId: id }, { follow: true, since, signal: until })) {
      // However long its reader takes.
      quietSince = Number.POSITIVE_INFINITY
      yield output
      quietSince = performance.now()
    }
  } catch (error) {
    signal.throwIfAborted()
    if (!over.signal.aborted) throw error
  } finally {
    over.abort()
  }
}

/**
 * What a task has printed and its node still has, line by line; with `follow` until the task has ended.
 *
 * @throws ClusterError `NOT_FOUND`
 * @throws SwarmError `OUTPUT_FORGOTTEN`, `OUTPUT_UNREACHABLE`
 */
export async function* taskLines(
  { store, logs }: TaskLinesOptions,
  id: string,
  { follow, signal }: { readonly follow: boolean; readonly signal: AbortSignal },
): AsyncGenerator<TaskLine, void, void> {
  const task = await begunTask(store, id, follow, signal)
  // Whatever was refused has printed nothing.
  if (!hasBegun(task) || task.state === 'rejected') return
  if (task.state === 'orphaned' || isEvicted(store.state().membership, task.nodeId))
    throw new SwarmError(
      'OUTPUT_FORGOTTEN',
      'the node of the task was removed, and the output with it; see task inspect',
    )
  const outputs = follow
    ? outputToItsEnd({ store, logs }, task, { since: 0, signal })
    : logs.read({ nodeId: task.nodeId, taskId: id }, { signal })
  for await (const output of outputs) yield* linesOf(output)
}
