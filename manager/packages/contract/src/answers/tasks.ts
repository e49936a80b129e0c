import type { TaskState } from '@leastwise/swarm'
import type { TaskIdentity } from '../tasks/task-identity.ts'
import type { NodeAnswer } from './nodes.ts'

/**
 * A task and its state.
 *
 * The outcome of each failure:
 *
 * - **The connection is lost, or the manager restarts:** The task keeps running, and its state is reported later.
 * - **The worker is stopped before the task has begun:** The task runs when the worker is started again.
 * - **The worker is stopped while the task runs:** The task is stopped, and `failed`: `… when its worker was stopped`.
 * - **The task ends while no manager is reachable, and the worker restarts:** The task is reported later, with its
 *   result.
 * - **The task is removed while its worker is suspended or disconnected:** The task does not begin: a worker confirms
 *   its session first. A task that has begun is stopped when the worker is back.
 * - **The node is removed after the task has ended:** The task stays in the list, without its output.
 * - **The node is removed before the task has ended:** The task is `orphaned`: its end is unknown. `tasks.ended` and
 *   `task run --wait` fail with `NOT_FOUND`.
 * - **The manager that waits for the task cannot reach etcd:** The wait continues, even beyond `lostAfterMs`.
 * - **The worker or its machine dies while the task runs:** The task is `failed`: `unknown end`. The task is not
 *   repeated: check what the task did, and run a new task.
 * - **The worker's disk is restored, and the manager has stored the task's start:** The task has an unknown end, too.
 * - **The worker's disk is restored, and the manager has not stored the task's start:** The task runs again.
 * - **The manager is restored from a backup from before the task ran:** The task is reported again, and not run.
 * - **The worker's disk is full:** The task is rejected.
 */
export interface TaskAnswer {
  readonly id: string
  readonly nodeId: string
  readonly command: readonly string[]
  readonly secrets: readonly { readonly name: string; readonly target: string }[]
  /** The task has ended if its state is `complete`, `failed`, `rejected`, `remove`, `shutdown` or `orphaned`. */
  readonly state: TaskState
  readonly exitCode: number | null
  readonly message: string
  readonly createdAt: number
  /** The input for the node's task handler. Absent if the task runs a command. */
  readonly spec?: unknown
  /** The name of the task's function. Absent for the function without a name. */
  readonly handler?: string
  readonly image?: string
  readonly key?: string
  /** The time limit. Absent if the task has none. */
  readonly timeoutMs?: number
  readonly identity?: TaskIdentity
  /** The service that the task belongs to. */
  readonly service?: string
  /** The signal that notifies the task's program of new secret values. Absent if the task has none. */
  readonly secretSignal?: string
  /** The time that the task gets to stop before it is killed. Absent for the default of ten seconds. */
  readonly stopGraceMs?: number
  /** The names of the files that are rendered from templates. Absent if there are none. */
  readonly templates?: readonly string[]
  /** The names of the task's environment variables. Absent if there are none. */
  readonly env?: readonly string[]
}

/** A task, with the state of its node. */
export interface TaskWithNodeState extends TaskAnswer {
  /**
   * The state of the task's node, while the task waits for that node. Absent while the node is ready, and after the
   * task has ended.
   */
  readonly nodeState?: Exclude<NodeAnswer['state'], 'ready'>
}

/** A task in a list. */
export interface ListedTask extends TaskWithNodeState {
  /**
   * The host name that the task's node reports. Absent if the manager does not know it, for example after the node was
   * removed.
   */
  readonly host?: string
}

/**
 * A status update for a caller that waits for a task. Updates come between the task's output lines, and after the last
 * line.
 */
export interface TaskProgress {
  readonly task: TaskWithNodeState
  readonly hasEnded: boolean
  /** True if the task's node has reconnected after a disconnection. */
  readonly isBack?: boolean
}

/** The details of one task. */
export interface TaskDetails extends ListedTask {
  /** The zone of the task's node. Absent if the node has no zone. */
  readonly zone?: string
  /**
   * When the manager heard of the start, in epoch milliseconds. A worker reports a start after 10 ms, so a shorter task
   * has the same start and end time.
   */
  readonly startedAt: number | null
  readonly endedAt: number | null
}

/** A line that a task has printed. */
export interface TaskLine {
  readonly stream: 'stderr' | 'stdout'
  /** The time of the output, in epoch milliseconds. */
  readonly at: number
  /** The line with its line feed. A line of more than 16 KiB is split into several items. */
  readonly text: string
  /** Present if some output before this line is no longer stored. */
  readonly missed?: true
}
