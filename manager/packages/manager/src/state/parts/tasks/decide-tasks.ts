import { ClusterError, MAX_STOP_GRACE_MS, truncateTaskMessage, WORKER_STOPPING_MESSAGE } from '@leastwise/contract'
import { wordedError } from '../../wording/error-wording.ts'
import { mention, say } from '../../wording/wording.ts'
import { endedTaskIds } from './ended-tasks.ts'
import {
  ACTIVE_TASK_STATES,
  findTask,
  findTaskByKey,
  hasTaskEnded,
  isStoppingForWorkerShutdown,
  type TaskEvent,
  type TaskList,
  type TaskRecord,
  type TaskReport,
  tasksOnNode,
} from './task-records.ts'

/** The fields of a task that define what the task runs. The task's secrets are not included. */
export type TaskDefinition = Pick<
  TaskRecord,
  | 'command'
  | 'env'
  | 'handler'
  | 'identity'
  | 'image'
  | 'secretSignal'
  | 'spec'
  | 'stopGraceMs'
  | 'templates'
  | 'timeoutMs'
>

export type TaskCommand =
  | ({ readonly type: 'run'; readonly now: number } & TaskDefinition &
      Pick<
        TaskRecord,
        | 'copyFacts'
        | 'hasSecretProgram'
        | 'id'
        | 'imageDigest'
        | 'isPreparation'
        | 'key'
        | 'nodeId'
        | 'ownerZone'
        | 'secrets'
        | 'service'
        | 'slot'
      >)
  | ({ readonly type: 'report'; readonly nodeId: string; readonly now: number } & TaskReport)
  /**
   * Removes a task. Pass `now` for an active task with an identity. The time is recorded because the task's JWTs and
   * certificates stay valid for a while.
   */
  | { readonly type: 'remove'; readonly id: string; readonly now?: number }
  /**
   * Asks the node to stop an active task. Unlike `remove`, this command keeps the task's record, so the end of the task
   * can be reported.
   */
  | { readonly type: 'stop'; readonly id: string }
  | { readonly type: 'forget-node'; readonly nodeId: string; readonly now: number }
  /** Removes the oldest ended tasks if their number exceeds the history limit. */
  | { readonly type: 'trim-history' }
  | { readonly type: 'set-history'; readonly limit: number }

// Limit: command or `spec` of a task, with its templates and variables. Beyond it: `TASK_INVALID`.
const MAX_COMMAND_BYTES = 64 * 1024
/**
 * The maximum number of tasks on one node. The limit is half of the changes that a node accepts in one assignment set.
 * The other half is reserved for secrets.
 */
// Limit: tasks of a node, ended ones included. Beyond it: `NODE_FULL`; `openSecrets` refuses none.
const MAX_TASKS_PER_NODE = 50_000
// Limit: ended tasks that are remembered. Allowed: 10,000, or `cluster update --task-history` up to `MAX_TASK_HISTORY`.
// Beyond it: the first to have ended is forgotten.
const MAX_TASK_HISTORY = 100_000
/**
 * After the task history limit was lowered, the end of a task removes at most this many older ended tasks. So the size
 * of a log entry does not depend on the size of the task history.
 */
const MAX_TASKS_PRUNED_PER_LOG_ENTRY = 100

/** Returns the ended tasks that will exceed the task history limit after `more` additional tasks have ended. */
function findTaskIdsOverHistoryLimit({ ended, history }: TaskList, more: number): readonly string[] {
  const ids: string[] = []
  const surplus = Math.min(ended.places.size + more - history, MAX_TASKS_PRUNED_PER_LOG_ENTRY)
  if (surplus <= 0) return ids
  for (const id of endedTaskIds(ended)) if (ids.push(id) === surplus) break
  return ids
}

export const taskKeyInUseError = ({ id }: TaskRecord): ClusterError =>
  wordedError(
    ClusterError,
    'TASK_KEY_IN_USE',
    say`the task ${mention('task', id)} has this key, and differs; use another key, or remove that task`,
  )

/**
 * Validates the fields that define what a task runs.
 *
 * @param targets - The file names of the task's secrets.
 * @throws ClusterError `TASK_INVALID`
 */
export function checkTaskDefinition(work: TaskDefinition, targets: readonly string[]): void {
  const { command, env, handler, image, spec, templates } = work
  const isFunction = spec !== undefined || handler !== undefined
  if (image !== undefined && isFunction)
    throw new ClusterError('TASK_INVALID', 'a task runs an image or a function, not both; leave one out')
  const otherInput =
    (spec ?? '') + (env === undefined && templates === undefined ? '' : JSON.stringify([env, templates]))
  const bytes = command.reduce((sum, word) => sum + Buffer.byteLength(word) + 1, Buffer.byteLength(otherInput))
  if (
    (image === undefined && (command.length === 0) !== isFunction) ||
    command[0] === '' ||
    bytes > MAX_COMMAND_BYTES ||
    command.some((word) => word.includes('\0'))
  ) {
    throw new ClusterError(
      'TASK_INVALID',
      `a task needs either a command or a spec or handler, without zero bytes, and at most ${MAX_COMMAND_BYTES} bytes with its templates and variables; correct it`,
    )
  }
  if (isFunction && env !== undefined)
    throw new ClusterError('TASK_INVALID', 'variables are for commands; put what a handler is to know into the spec')
  if (isFunction && work.secretSignal !== undefined)
    throw new ClusterError('TASK_INVALID', 'a signal is for commands; a handler follows `task.secrets.watch`')
  if ((work.stopGraceMs ?? 0) > MAX_STOP_GRACE_MS)
    throw new ClusterError('TASK_INVALID', 'the grace period of a task is at most one hour; give a shorter one')
  if (work.timeoutMs === 0)
    throw new ClusterError('TASK_INVALID', 'the time limit of the task is 0; give a longer one, or leave it out')
  const files = [...targets, ...Object.keys(templates ?? {})]
  if (new Set(files).size !== files.length)
    throw new ClusterError('TASK_INVALID', 'two secrets of the task have the same target; give each its own')
}

function decideTaskRun(tasks: TaskList, command: Extract<TaskCommand, { type: 'run' }>): readonly TaskEvent[] {
  const { type: _, now: createdAt, ...given } = command
  if (findTask(tasks, given.id) !== null)
    throw new ClusterError('TASK_INVALID', 'a task with this id exists; use a fresh id')
  const holder = given.key === undefined ? null : findTaskByKey(tasks, given.key.name)
  if (holder !== null) throw taskKeyInUseError(holder)
  if (tasksOnNode(tasks, given.nodeId).size >= MAX_TASKS_PER_NODE)
    throw new ClusterError(
      'NODE_FULL',
      `a node has at most ${MAX_TASKS_PER_NODE} tasks, ended ones included; remove some, or choose another node`,
    )
  checkTaskDefinition(
    given,
    given.secrets.map(({ target }) => target),
  )
  const sequence = tasks.lastSequence + 1
  return [
    { type: 'task-created', task: { ...given, createdAt, sequence, state: 'assigned', exitCode: null, message: '' } },
  ]
}

function decideTaskReport(
  tasks: TaskList,
  { id, nodeId, state, exitCode, message, now: at }: Extract<TaskCommand, { type: 'report' }>,
): readonly TaskEvent[] {
  const task = findTask(tasks, id)
  // A node may report only on its own tasks, and an ended task never changes its state again.
  if (task?.nodeId !== nodeId || hasTaskEnded(task)) return []
  // An active task never returns to an earlier state. This rule limits how many reports a node can add to the log. As
  // an exception, a node can report once that its worker is stopping.
  const isFirstStopReport =
    state === task.state && message === WORKER_STOPPING_MESSAGE && !isStoppingForWorkerShutdown(task)
  if (
    ACTIVE_TASK_STATES.includes(state) &&
    ACTIVE_TASK_STATES.indexOf(state) <= ACTIVE_TASK_STATES.indexOf(task.state) &&
    !isFirstStopReport
  )
    return []
  const reported = { type: 'task-reported', id, state, exitCode, message: truncateTaskMessage(message), at } as const
  const ids = ACTIVE_TASK_STATES.includes(state) ? [] : findTaskIdsOverHistoryLimit(tasks, 1)
  return ids.length === 0 ? [reported] : [reported, { type: 'ended-forgotten', ids }]
}

/** Validates a task command, and returns its events. */
export function decideTaskCommand(tasks: TaskList, command: TaskCommand): readonly TaskEvent[] {
  switch (command.type) {
    case 'run':
      return decideTaskRun(tasks, command)
    case 'report':
      return decideTaskReport(tasks, command)
    case 'remove': {
      const { id, now: at } = command
      const task = findTask(tasks, id)
      if (task === null) throw new ClusterError('NOT_FOUND', 'there is no such task; look at the list of tasks')
      return [{ type: 'task-removed', id, ...(task.identity === undefined || at === undefined ? {} : { at }) }]
    }
    case 'stop': {
      const task = findTask(tasks, command.id)
      return task === null || hasTaskEnded(task) || task.isUnwanted === true
        ? []
        : [{ type: 'task-unwanted', id: task.id }]
    }
    case 'forget-node': {
      const { nodeId, now: orphanedAt } = command
      return tasksOnNode(tasks, nodeId).size === 0 ? [] : [{ type: 'node-forgotten', nodeId, orphanedAt }]
    }
    case 'trim-history': {
      const ids = findTaskIdsOverHistoryLimit(tasks, 0)
      return ids.length === 0 ? [] : [{ type: 'ended-forgotten', ids }]
    }
    case 'set-history':
      if (!Number.isSafeInteger(command.limit) || command.limit < 1 || command.limit > MAX_TASK_HISTORY)
        throw new ClusterError(
          'USAGE',
          `the task history has 1 to ${MAX_TASK_HISTORY} tasks; choose a number in this range`,
        )
      return command.limit === tasks.history ? [] : [{ type: 'history-set', limit: command.limit }]
  }
}
