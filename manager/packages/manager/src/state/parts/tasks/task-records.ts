import {
  emptyImmutableMap,
  type ImmutableMap,
  lookUpEntry,
  valuesOfMap,
  withEntry,
  withoutEntry,
} from '@leastwise/base'
import { type CopyFacts, type TaskIdentity, WORKER_STOPPING_MESSAGE } from '@leastwise/contract'
import type { GrantReference } from '@leastwise/secrets/reference.ts'
import type { Template } from '@leastwise/secrets/templates/placeholder.ts'
import type { TaskState } from '@leastwise/swarm'
import {
  type IdentityUsePeriod,
  identityUsePeriodOf,
  listPastIdentities,
  type PastIdentities,
} from '../identity/past-identities.ts'
import { type EndedTasks, withEndedTask, withoutEndedTask } from './ended-tasks.ts'

/** A task's reference to one secret. `uid` and `gid` are null if the worker may choose the file's owner. */
export interface TaskSecretReference extends GrantReference {
  readonly name: string
  /** True if a task with an image has asked for the default mode. Without it, every user of the container may read. */
  readonly isModeGiven?: true
  readonly isSealed?: true
}

/**
 * The idempotency key that a caller gave to a task, and the digest of the request. The digest identifies a repeated
 * request.
 */
export interface TaskIdempotencyKey {
  readonly name: string
  readonly digest: string
}

export interface TaskRecord {
  readonly id: string
  readonly nodeId: string
  /** Set if the task's worker, secrets and service belonged to this zone when the task was created. */
  readonly ownerZone?: string
  readonly command: readonly string[]
  /** Present if the program had the value of a secret when the task was created. It stays masked. */
  readonly hasSecretProgram?: true
  /** The input for a node's handler, as a JSON string. A task with a spec has no command. */
  readonly spec?: string
  /** The name of the function. A task with a handler has no command. */
  readonly handler?: string
  /** The image reference as it was given. */
  readonly image?: string
  /** The digest that the task runs instead of the newest image of its tag. Only a copy of a service has it. */
  readonly imageDigest?: string
  readonly timeoutMs?: number
  readonly identity?: TaskIdentity
  readonly key?: TaskIdempotencyKey
  /** The service that the task belongs to. */
  readonly service?: string
  /** Present if the manager has created the task as a copy of a service. */
  readonly slot?: number
  readonly copyFacts?: CopyFacts
  /**
   * True if the node only admits the task and pulls its image. The task never runs. It shows that the next task of a
   * service's copy can start.
   */
  readonly isPreparation?: true
  /** True once the node was asked to stop the task. The task keeps its secrets until its end is reported. */
  readonly isUnwanted?: true
  readonly secrets: readonly TaskSecretReference[]
  /** The signal that tells the task's program about new secrets. */
  readonly secretSignal?: string
  /**
   * The time between SIGTERM and SIGKILL; absent for the default.
   */
  readonly stopGraceMs?: number
  /** Templates by file name. */
  readonly templates?: Readonly<Record<string, Template>>
  /** Environment variables by name. */
  readonly env?: Readonly<Record<string, Template>>
  readonly createdAt: number
  /**
   * The task's position in the order of creation, from 1. `createdAt` cannot give this order: tasks share a
   * millisecond, and the clocks of managers differ. A task that was stored without a number has 0.
   */
  readonly sequence: number
  /** The state that the node last reported. */
  readonly state: TaskState
  readonly exitCode: number | null
  readonly message: string
  /**
   * The times at which the manager received the node's reports of the task's start and end. Tasks of release 0.1 have
   * neither field.
   */
  readonly startedAt?: number
  readonly endedAt?: number
  /**
   * When the manager heard that the container of a task runs, and has passed its health check. This can be long after
   * `startedAt`. A task from before release 0.4 lacks it.
   */
  readonly runningAt?: number
}

/** A node's report about a task. */
export type TaskReport = Pick<TaskRecord, 'exitCode' | 'id' | 'message' | 'state'>

export type TaskEvent =
  /** In a snapshot, the first of these events also stores `TaskList.lastSequence`. */
  | { readonly type: 'task-created'; readonly task: TaskRecord; readonly lastSequence?: number }
  | ({ readonly type: 'task-reported'; readonly at?: number } & TaskReport)
  /** A task was removed. `at` is the time of the removal, and is present if the task has an identity. */
  | { readonly type: 'task-removed'; readonly id: string; readonly at?: number }
  | { readonly type: 'task-unwanted'; readonly id: string }
  /**
   * A node was removed, together with its grants. If `orphanedAt` is set, the node's ended tasks are kept, and its
   * active tasks become `orphaned`. An event from before release 0.3 lacks that field, and removes all tasks of the
   * node.
   */
  | { readonly type: 'node-forgotten'; readonly nodeId: string; readonly orphanedAt?: number }
  | { readonly type: 'ended-forgotten'; readonly ids: readonly string[] }
  | { readonly type: 'history-set'; readonly limit: number }
  /** Stores the period in which the identity of a removed task was used. This event occurs only in snapshots. */
  | { readonly type: 'past-identity-kept'; readonly use: IdentityUsePeriod }

/** All tasks, by id and by node. A change costs the same with a hundred thousand tasks as with ten. */
export interface TaskList {
  readonly byId: ImmutableMap<TaskRecord>
  readonly byNode: ImmutableMap<ImmutableMap<TaskRecord>>
  /** The ids of the tasks that have an idempotency key. */
  readonly byKey: ImmutableMap<string>
  /** How many tasks of each node have not ended. */
  readonly living: ImmutableMap<number>
  readonly ended: EndedTasks
  /** The number of ended tasks that are kept. */
  readonly history: number
  /** The highest sequence number so far, even if its task was removed. It is 0 again when no task is left. */
  readonly lastSequence: number
  readonly pastIdentities: PastIdentities
}

export const findTask = (tasks: TaskList, id: string): TaskRecord | null => lookUpEntry(tasks.byId, id)

export function findTaskByKey(tasks: TaskList, key: string): TaskRecord | null {
  const id = lookUpEntry(tasks.byKey, key)
  return id === null ? null : findTask(tasks, id)
}

const NO_TASKS: ImmutableMap<TaskRecord> = emptyImmutableMap()

/** Returns the tasks of one node. The result is the same object for as long as none of these tasks changes. */
export const tasksOnNode = (tasks: TaskList, nodeId: string): ImmutableMap<TaskRecord> =>
  lookUpEntry(tasks.byNode, nodeId) ?? NO_TASKS

/** Lists the identities of all tasks, including removed tasks. Some of the identities may have expired. */
export const listIdentityUses = (tasks: TaskList, now: number): readonly IdentityUsePeriod[] => [
  ...[...valuesOfMap(tasks.byId)].flatMap((task) => identityUsePeriodOf(task, now) ?? []),
  ...listPastIdentities(tasks.pastIdentities),
]

/** Returns the number of a node's tasks that have not ended. */
export const countActiveTasksOnNode = (tasks: TaskList, nodeId: string): number =>
  lookUpEntry(tasks.living, nodeId) ?? 0

/** Sorts tasks in the order of their creation. A node starts its tasks in this order. */
export const compareTasksByAge = (a: TaskRecord, b: TaskRecord): number =>
  a.sequence - b.sequence || a.createdAt - b.createdAt || (a.id < b.id ? -1 : 1)

export const listTasks = (tasks: TaskList): readonly TaskRecord[] =>
  [...valuesOfMap(tasks.byId)].sort(compareTasksByAge)

/** Returns the updated count of active tasks for each node, after a task of one node is changed, added or removed. */
function updateActiveTaskCounts(tasks: TaskList, nodeId: string, before: TaskRecord | null, after: TaskRecord | null) {
  const isLiving = (task: TaskRecord | null): number => (task === null || hasTaskEnded(task) ? 0 : 1)
  const change = isLiving(after) - isLiving(before)
  if (change === 0) return tasks.living
  const count = countActiveTasksOnNode(tasks, nodeId) + change
  return count === 0 ? withoutEntry(tasks.living, nodeId) : withEntry(tasks.living, nodeId, count)
}

export function withTask(tasks: TaskList, task: TaskRecord): TaskList {
  const { id, nodeId, key } = task
  const ofNode = withEntry(tasksOnNode(tasks, nodeId), id, task)
  return {
    ...tasks,
    byId: withEntry(tasks.byId, id, task),
    byNode: withEntry(tasks.byNode, nodeId, ofNode),
    byKey: key === undefined ? tasks.byKey : withEntry(tasks.byKey, key.name, id),
    living: updateActiveTaskCounts(tasks, nodeId, findTask(tasks, id), task),
    ended: hasTaskEnded(task) ? withEndedTask(tasks.ended, id) : tasks.ended,
    lastSequence: Math.max(tasks.lastSequence, task.sequence),
  }
}

function withoutTask(tasks: TaskList, task: TaskRecord): TaskList {
  const { id, nodeId, key } = task
  const ofNode = withoutEntry(tasksOnNode(tasks, nodeId), id)
  return {
    ...tasks,
    byId: withoutEntry(tasks.byId, id),
    byNode: ofNode.size === 0 ? withoutEntry(tasks.byNode, nodeId) : withEntry(tasks.byNode, nodeId, ofNode),
    byKey: key === undefined ? tasks.byKey : withoutEntry(tasks.byKey, key.name),
    living: updateActiveTaskCounts(tasks, nodeId, task, null),
    ended: withoutEndedTask(tasks.ended, id),
    lastSequence: tasks.byId.size === 1 ? 0 : tasks.lastSequence,
  }
}

export const withoutTasks = (tasks: TaskList, gone: Iterable<TaskRecord | null>): TaskList => {
  let left = tasks
  for (const task of gone) if (task !== null) left = withoutTask(left, task)
  return left
}

/** The states of a task that has not ended, in the order in which they may occur. */
export const ACTIVE_TASK_STATES: readonly TaskState[] = [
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
  ...ACTIVE_TASK_STATES,
  'complete',
  'shutdown',
  'failed',
  'rejected',
  'remove',
  'orphaned',
]

/** Whether a task has ended. An ended task has no process and needs no secret. */
export const hasTaskEnded = (task: TaskRecord): boolean => !ACTIVE_TASK_STATES.includes(task.state)

/** Whether the node has reported the state `starting` or a later one, including the ended states. */
export const hasTaskStarted = ({ state }: TaskRecord): boolean =>
  ACTIVE_TASK_STATES.indexOf(state) >= ACTIVE_TASK_STATES.indexOf('starting') || !ACTIVE_TASK_STATES.includes(state)

/** Whether the task is in its grace period because its worker is stopping. */
export const isStoppingForWorkerShutdown = (task: Pick<TaskRecord, 'message' | 'state'>): boolean =>
  ACTIVE_TASK_STATES.includes(task.state) && task.message === WORKER_STOPPING_MESSAGE
