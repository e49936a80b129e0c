import type { GrantReference, Template } from '@leastwise/secrets'
import type { TaskState } from '@leastwise/swarm'
import { MAX_STOP_GRACE_MS } from '../../../contract/stop-grace.ts'
import { cutMessage, WORKER_STOPS } from '../../../contract/task-message.ts'
import { ClusterError } from '../../../errors.ts'
import {
  emptySharedMap,
  lookUp,
  type SharedMap,
  valuesOf,
  withEntry,
  withoutEntry,
} from '../../../storage/shared-map.ts'
import { type EndedTasks, endedIds, noEndedTasks, withEnded, withoutEnded } from './ended-tasks.ts'

/** One secret as a task asked for it; `uid` and `gid` are null when the worker may choose. */
export interface TaskSecret extends GrantReference {
  readonly name: string
}

export interface TaskRecord {
  readonly id: string
  readonly nodeId: string
  readonly command: readonly string[]
  /** The input for a node's handler, as a JSON string. A task with a spec has no command. */
  readonly spec?: string
  /** The service that the task belongs to. */
  readonly service?: string
  readonly secrets: readonly TaskSecret[]
  /** The signal that tells the task's program about new secrets. */
  readonly secretSignal?: string
  /**
   * The time between SIGTERM and SIGKILL; absent for the default. Managers of release 0.2 store it but do not use it.
   */
  readonly stopGraceMs?: number
  /** Templates by file name. */
  readonly templates?: Readonly<Record<string, Template>>
  /** Environment variables by name. */
  readonly env?: Readonly<Record<string, Template>>
  readonly createdAt: number
  /** The state that the node last reported. */
  readonly state: TaskState
  readonly exitCode: number | null
  readonly message: string
  /** When the node's reports of the start and of the end arrived. Tasks of release 0.1 have neither field. */
  readonly startedAt?: number
  readonly endedAt?: number
}

/** A node's report about a task. */
type Report = Pick<TaskRecord, 'exitCode' | 'id' | 'message' | 'state'>

export type TaskCommand =
  | ({ readonly type: 'run'; readonly now: number } & Pick<
      TaskRecord,
      | 'command'
      | 'env'
      | 'id'
      | 'nodeId'
      | 'secretSignal'
      | 'secrets'
      | 'service'
      | 'spec'
      | 'stopGraceMs'
      | 'templates'
    >)
  | ({ readonly type: 'report'; readonly nodeId: string; readonly now: number } & Report)
  | { readonly type: 'remove'; readonly id: string }
  | { readonly type: 'forget-node'; readonly nodeId: string; readonly now: number }
  | { readonly type: 'set-history'; readonly limit: number }

export type TaskEvent =
  | { readonly type: 'task-created'; readonly task: TaskRecord }
  | ({ readonly type: 'task-reported'; readonly at?: number } & Report)
  | { readonly type: 'task-removed'; readonly id: string }
  /**
   * A node was removed, together with its grants. With `orphanedAt` its ended tasks stay, and the others become
   * `orphaned`. Releases before 0.3 neither write nor read that field: they remove all tasks of the node.
   */
  | { readonly type: 'node-forgotten'; readonly nodeId: string; readonly orphanedAt?: number }
  | { readonly type: 'ended-forgotten'; readonly ids: readonly string[] }
  | { readonly type: 'history-set'; readonly limit: number }

/** All tasks, by id and by node. A change costs the same with a hundred thousand tasks as with ten. */
export interface TaskList {
  readonly byId: SharedMap<TaskRecord>
  readonly byNode: SharedMap<SharedMap<TaskRecord>>
  /** How many tasks of each node have not ended. */
  readonly living: SharedMap<number>
  readonly ended: EndedTasks
  /** How many ended tasks are remembered. */
  readonly history: number
}

export const findTask = (tasks: TaskList, id: string): TaskRecord | null => lookUp(tasks.byId, id)

const NO_TASKS: SharedMap<TaskRecord> = emptySharedMap()

/** The tasks of one node: the same object for as long as none of them changes. */
export const tasksOn = (tasks: TaskList, nodeId: string): SharedMap<TaskRecord> =>
  lookUp(tasks.byNode, nodeId) ?? NO_TASKS

/** How many tasks a node has that have not ended. */
export const livingOn = (tasks: TaskList, nodeId: string): number => lookUp(tasks.living, nodeId) ?? 0

/** The oldest first. */
export const byAge = (a: TaskRecord, b: TaskRecord): number => a.createdAt - b.createdAt || (a.id < b.id ? -1 : 1)

export const listTasks = (tasks: TaskList): readonly TaskRecord[] => [...valuesOf(tasks.byId)].sort(byAge)

/** Returns the counts of living tasks after a task of the node is changed, added or removed. */
function livingAfter(tasks: TaskList, nodeId: string, before: TaskRecord | null, after: TaskRecord | null) {
  const isLiving = (task: TaskRecord | null): number => (task === null || hasEnded(task) ? 0 : 1)
  const change = isLiving(after) - isLiving(before)
  if (change === 0) return tasks.living
  const count = livingOn(tasks, nodeId) + change
  return count === 0 ? withoutEntry(tasks.living, nodeId) : withEntry(tasks.living, nodeId, count)
}

function withTask(tasks: TaskList, task: TaskRecord): TaskList {
  const { id, nodeId } = task
  const mine = withEntry(tasksOn(tasks, nodeId), id, task)
  return {
    ...tasks,
    byId: withEntry(tasks.byId, id, task),
    byNode: withEntry(tasks.byNode, nodeId, mine),
    living: livingAfter(tasks, nodeId, findTask(tasks, id), task),
    ended: hasEnded(task) ? withEnded(tasks.ended, id) : tasks.ended,
  }
}

function withoutTask(tasks: TaskList, task: TaskRecord): TaskList {
  const { id, nodeId } = task
  const mine = withoutEntry(tasksOn(tasks, nodeId), id)
  return {
    ...tasks,
    byId: withoutEntry(tasks.byId, id),
    byNode: mine.size === 0 ? withoutEntry(tasks.byNode, nodeId) : withEntry(tasks.byNode, nodeId, mine),
    living: livingAfter(tasks, nodeId, task, null),
    ended: withoutEnded(tasks.ended, id),
  }
}

const without = (tasks: TaskList, gone: Iterable<TaskRecord | null>): TaskList => {
  let left = tasks
  for (const task of gone) if (task !== null) left = withoutTask(left, task)
  return left
}

/** The states of a task that has not ended, in the order in which they may occur. */
const LIVING: readonly TaskState[] = [
  'new',
  'pending',
  'assigned',
  'accepted',
  'preparing',
  'ready',
  'starting',
  'running',
]

export const TASK_STATES: readonly TaskState[] = [
  ...LIVING,
  'complete',
  'shutdown',
  'failed',
  'rejected',
  'remove',
  'orphaned',
]

/** Ended tasks need nothing any more: no process, no secret. */
export const hasEnded = (task: TaskRecord): boolean => !LIVING.includes(task.state)

/** Whether the node has reported more than accepting and preparing the task. */
export const hasBegun = ({ state }: TaskRecord): boolean =>
  LIVING.indexOf(state) >= LIVING.indexOf('starting') || !LIVING.includes(state)

/** Whether the task is in its grace period because its worker stops. */
export const isBeingStopped = (task: Pick<TaskRecord, 'message' | 'state'>): boolean =>
  LIVING.includes(task.state) && task.message === WORKER_STOPS

/** Ends the living tasks of a node that was removed. The order is the same on every manager. */
function withOrphans(tasks: TaskList, nodeId: string, endedAt: number): TaskList {
  const living = [...valuesOf(tasksOn(tasks, nodeId))].filter((task) => !hasEnded(task)).sort(byAge)
  return living.reduce((list, task) => {
    const when = hasBegun(task) ? 'while it ran' : 'before it had reported a start'
    const message = `unknown end: its node was removed ${when}; start a new task if the work has to be done`
    return withTask(list, { ...task, state: 'orphaned', message, endedAt })
  }, tasks)
}

// Limit (Secrets and tasks): command or `spec` of a task, with its templates and variables | $ | `TASK_INVALID`
const MAX_COMMAND_BYTES = 64 * 1024
/** Half of the changes that a node accepts in one assignment set. The other half is for secrets. */
// Limit (Secrets and tasks): tasks of a node, ended ones included | $ | `NODE_FULL`
const MAX_TASKS_OF_NODE = 50_000
/** Ended tasks that are remembered unless the operator sets another number. */
const DEFAULT_HISTORY = 10_000
// Limit (Secrets and tasks): ended tasks that are remembered | 10,000, or `cluster update --task-history` up to $ | the first to have ended is forgotten
export const MAX_HISTORY = 100_000
/**
 * After the history limit was lowered, each task that ends removes at most this many ended tasks. So the size of a log
 * entry does not grow with the history.
 */
const FORGOTTEN_AT_ONCE = 100

/** Returns the ended tasks that exceed the history limit when one more task ends. */
function overdue({ ended, history }: TaskList): readonly string[] {
  const ids: string[] = []
  const surplus = Math.min(ended.places.size + 1 - history, FORGOTTEN_AT_ONCE)
  if (surplus <= 0) return ids
  for (const id of endedIds(ended)) if (ids.push(id) === surplus) break
  return ids
}

function decideRun(tasks: TaskList, command: Extract<TaskCommand, { type: 'run' }>): readonly TaskEvent[] {
  if (findTask(tasks, command.id) !== null)
    throw new ClusterError('TASK_INVALID', 'a task with this id exists; use a fresh id')
  if (tasksOn(tasks, command.nodeId).size >= MAX_TASKS_OF_NODE)
    throw new ClusterError(
      'NODE_FULL',
      `a node has at most ${MAX_TASKS_OF_NODE} tasks, ended ones included; remove some, or choose another node`,
    )
  const { env, spec, templates } = command
  const texts = (spec ?? '') + (env === undefined && templates === undefined ? '' : JSON.stringify([env, templates]))
  const bytes = command.command.reduce((sum, word) => sum + Buffer.byteLength(word) + 1, Buffer.byteLength(texts))
  if (
    (command.command.length === 0) === (spec === undefined) ||
    command.command[0] === '' ||
    bytes > MAX_COMMAND_BYTES ||
    command.command.some((word) => word.includes('\0'))
  ) {
    throw new ClusterError(
      'TASK_INVALID',
      `a task needs either a command or a spec, without zero bytes, and at most ${MAX_COMMAND_BYTES} bytes with its templates and variables; correct it`,
    )
  }
  if (spec !== undefined && env !== undefined)
    throw new ClusterError('TASK_INVALID', 'variables are for commands; put what a handler is to know into the spec')
  if (spec !== undefined && command.secretSignal !== undefined)
    throw new ClusterError('TASK_INVALID', 'a signal is for commands; a handler follows `task.secrets.watch`')
  if ((command.stopGraceMs ?? 0) > MAX_STOP_GRACE_MS)
    throw new ClusterError('TASK_INVALID', 'the grace period of a task is at most one hour; give a shorter one')
  const files = [...command.secrets.map((secret) => secret.target), ...Object.keys(templates ?? {})]
  if (new Set(files).size !== files.length) {
    throw new ClusterError('TASK_INVALID', 'two secrets of the task have the same target; give each its own')
  }
  const { id, nodeId, secrets, secretSignal, service, stopGraceMs, now: createdAt } = command
  const task: TaskRecord = {
    id,
    nodeId,
    command: command.command,
    ...(spec === undefined ? {} : { spec }),
    ...(service === undefined ? {} : { service }),
    secrets,
    ...(secretSignal === undefined ? {} : { secretSignal }),
    ...(stopGraceMs === undefined ? {} : { stopGraceMs }),
    ...(templates === undefined ? {} : { templates }),
    ...(env === undefined ? {} : { env }),
    createdAt,
    state: 'assigned',
    exitCode: null,
    message: '',
  }
  return [{ type: 'task-created', task }]
}

function decideReport(
  tasks: TaskList,
  { id, nodeId, state, exitCode, message, now: at }: Extract<TaskCommand, { type: 'report' }>,
): readonly TaskEvent[] {
  const task = findTask(tasks, id)
  // A node may report only on its own tasks, and an ended task never changes its state again.
  if (task?.nodeId !== nodeId || hasEnded(task)) return []
  // A living task never returns to an earlier state, which limits how many reports a node can add. As an exception, a
  // node can report once that its worker stops.
  const isStopNews = state === task.state && message === WORKER_STOPS && !isBeingStopped(task)
  if (LIVING.includes(state) && LIVING.indexOf(state) <= LIVING.indexOf(task.state) && !isStopNews) return []
  const reported = { type: 'task-reported', id, state, exitCode, message: cutMessage(message), at } as const
  const ids = LIVING.includes(state) ? [] : overdue(tasks)
  return ids.length === 0 ? [reported] : [reported, { type: 'ended-forgotten', ids }]
}

/** The state machine of the cluster's tasks. It works like the other parts of the durable state. */
export const taskList = {
  initial: {
    byId: emptySharedMap(),
    byNode: emptySharedMap(),
    living: emptySharedMap(),
    ended: noEndedTasks,
    history: DEFAULT_HISTORY,
  } satisfies TaskList as TaskList,

  decide(tasks: TaskList, command: TaskCommand): readonly TaskEvent[] {
    switch (command.type) {
      case 'run':
        return decideRun(tasks, command)
      case 'report':
        return decideReport(tasks, command)
      case 'remove':
        if (findTask(tasks, command.id) === null)
          throw new ClusterError('NOT_FOUND', 'there is no such task; look at the list of tasks')
        return [{ type: 'task-removed', id: command.id }]
      case 'forget-node': {
        const { nodeId, now: orphanedAt } = command
        return tasksOn(tasks, nodeId).size === 0 ? [] : [{ type: 'node-forgotten', nodeId, orphanedAt }]
      }
      case 'set-history':
        if (!Number.isSafeInteger(command.limit) || command.limit < 1 || command.limit > MAX_HISTORY)
          throw new ClusterError(
            'USAGE',
            `the task history has 1 to ${MAX_HISTORY} tasks; choose a number in this range`,
          )
        return command.limit === tasks.history ? [] : [{ type: 'history-set', limit: command.limit }]
    }
  },

  evolve(tasks: TaskList, event: TaskEvent): TaskList {
    switch (event.type) {
      case 'task-created':
        return withTask(tasks, event.task)
      case 'task-reported': {
        const task = findTask(tasks, event.id)
        if (task === null) return tasks
        const { state, exitCode, message, at } = event
        const now = { ...task, state, exitCode, message }
        if (at === undefined) return withTask(tasks, now)
        if (hasEnded(now)) return withTask(tasks, { ...now, endedAt: at })
        return withTask(tasks, hasBegun(now) && !hasBegun(task) ? { ...now, startedAt: at } : now)
      }
      case 'task-removed':
        return without(tasks, [findTask(tasks, event.id)])
      case 'ended-forgotten':
        return without(
          tasks,
          event.ids.map((id) => findTask(tasks, id)),
        )
      case 'node-forgotten':
        return event.orphanedAt === undefined
          ? without(tasks, valuesOf(tasksOn(tasks, event.nodeId)))
          : withOrphans(tasks, event.nodeId, event.orphanedAt)
      case 'history-set':
        return { ...tasks, history: event.limit }
    }
  },
}

/** The fewest events that lead to the list: living tasks, then the ended ones in their order. */
export function* taskEvents(tasks: TaskList): Generator<TaskEvent, void, void> {
  if (tasks.history !== DEFAULT_HISTORY) yield { type: 'history-set', limit: tasks.history }
  for (const task of listTasks(tasks)) if (!hasEnded(task)) yield { type: 'task-created', task }
  for (const id of endedIds(tasks.ended)) {
    const task = findTask(tasks, id)
    if (task !== null) yield { type: 'task-created', task }
  }
}
