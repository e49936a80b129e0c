import { emptyImmutableMap, valuesOfMap } from '@leastwise/base'
import type { StatePart } from '../../state-part.ts'
import { jsonByteLength } from '../../stored-size.ts'
import {
  identityUsePeriodOf,
  listPastIdentities,
  type PastIdentities,
  sizeOfPastIdentities,
  withoutExpiredIdentities,
  withPastIdentity,
} from '../identity/past-identities.ts'
import { decideTaskCommand, type TaskCommand } from './decide-tasks.ts'
import { endedTaskIds, noEndedTasks } from './ended-tasks.ts'
import {
  compareTasksByAge,
  findTask,
  hasTaskEnded,
  hasTaskStarted,
  listTasks,
  type TaskEvent,
  type TaskList,
  type TaskRecord,
  tasksOnNode,
  withoutTasks,
  withTask,
} from './task-records.ts'

export type { TaskCommand } from './decide-tasks.ts'
export * from './task-records.ts'

/** The number of ended tasks that are kept, unless the operator sets another number. */
const DEFAULT_TASK_HISTORY_LIMIT = 10_000

/**
 * The space that is reserved for each task in a snapshot. The space covers the fields that the node reports, with the
 * longest possible message, the overhead of the task's events, and `lastSequence`.
 */
const TASK_OVERHEAD_BYTES = 4096

/**
 * The fields that change after a task is created. `TASK_OVERHEAD_BYTES` reserves space for these fields, so a full
 * cluster still accepts every task report.
 */
const MUTABLE_TASK_FIELDS_AS_UNDEFINED = {
  state: undefined,
  exitCode: undefined,
  message: undefined,
  startedAt: undefined,
  runningAt: undefined,
  endedAt: undefined,
  isUnwanted: undefined,
} satisfies Partial<Record<keyof TaskRecord, undefined>>

/**
 * Returns the size of a task in a snapshot. The fields that the node reports are covered by `TASK_OVERHEAD_BYTES`. All
 * other fields are measured, including fields that later releases add. `secrets` and `service` count twice, because the
 * task's grant also stores them.
 */
const sizeOfTask = (task: TaskRecord): number =>
  TASK_OVERHEAD_BYTES + jsonByteLength([{ ...task, ...MUTABLE_TASK_FIELDS_AS_UNDEFINED }, task.secrets, task.service])

const sizeOfTasks = (tasks: Iterable<TaskRecord | null>): number => {
  let size = 0
  for (const task of tasks) if (task !== null) size += sizeOfTask(task)
  return size
}

/**
 * Returns the identities of removed tasks after an event. A task's JWTs and certificates stay valid when the task is
 * removed from the task list.
 */
function pastIdentitiesAfterEvent(tasks: TaskList, event: TaskEvent): PastIdentities {
  const withRemoved = (past: PastIdentities, id: string, at?: number): PastIdentities => {
    const task = findTask(tasks, id)
    const use = task === null ? null : identityUsePeriodOf(task, at ?? task.createdAt)
    return use === null ? past : withoutExpiredIdentities(withPastIdentity(past, use), at ?? use.endedAt)
  }
  const { pastIdentities } = tasks
  if (event.type === 'task-removed') return withRemoved(pastIdentities, event.id, event.at)
  if (event.type === 'ended-forgotten') return event.ids.reduce((past, id) => withRemoved(past, id), pastIdentities)
  return event.type === 'past-identity-kept' ? withPastIdentity(pastIdentities, event.use) : pastIdentities
}

function storedSizeDelta(tasks: TaskList, event: TaskEvent): number {
  const ofIdentities =
    sizeOfPastIdentities(pastIdentitiesAfterEvent(tasks, event)) - sizeOfPastIdentities(tasks.pastIdentities)
  return ofIdentities + taskRecordsSizeDelta(tasks, event)
}

function taskRecordsSizeDelta(tasks: TaskList, event: TaskEvent): number {
  switch (event.type) {
    case 'task-created':
      return sizeOfTask(event.task)
    case 'task-removed':
      return -sizeOfTasks([findTask(tasks, event.id)])
    case 'ended-forgotten':
      return -sizeOfTasks(event.ids.map((id) => findTask(tasks, id)))
    case 'node-forgotten':
      return event.orphanedAt === undefined ? -sizeOfTasks(valuesOfMap(tasksOnNode(tasks, event.nodeId))) : 0
    case 'history-set':
    case 'past-identity-kept':
    case 'task-reported':
    case 'task-unwanted':
      return 0
  }
}

/** Marks the active tasks of a removed node as orphaned. Every manager ends these tasks in the same order. */
function orphanTasksOfNode(tasks: TaskList, nodeId: string, endedAt: number): TaskList {
  const living = [...valuesOfMap(tasksOnNode(tasks, nodeId))]
    .filter((task) => !hasTaskEnded(task))
    .sort(compareTasksByAge)
  return living.reduce((list, task) => {
    const when = hasTaskStarted(task) ? 'while it ran' : 'before it had reported a start'
    const message = `unknown end: its node was removed ${when}; start a new task if the work has to be done`
    return withTask(list, { ...task, state: 'orphaned', message, endedAt })
  }, tasks)
}

/** Yields the active tasks, and then the ended tasks in the order in which they ended. */
function* tasksInSnapshotOrder(tasks: TaskList): Generator<TaskRecord, void, void> {
  for (const task of listTasks(tasks)) if (!hasTaskEnded(task)) yield task
  for (const id of endedTaskIds(tasks.ended)) {
    const task = findTask(tasks, id)
    if (task !== null) yield task
  }
}

/** The cluster's tasks, with the last report about each. */
export const tasksStatePart: StatePart<TaskList, TaskCommand, TaskEvent> = {
  initial: {
    byId: emptyImmutableMap(),
    byNode: emptyImmutableMap(),
    byKey: emptyImmutableMap(),
    living: emptyImmutableMap(),
    ended: noEndedTasks,
    history: DEFAULT_TASK_HISTORY_LIMIT,
    lastSequence: 0,
    pastIdentities: new Map(),
  },

  decide: decideTaskCommand,

  evolve(tasks: TaskList, event: TaskEvent): TaskList {
    switch (event.type) {
      case 'task-created':
        return withTask({ ...tasks, lastSequence: event.lastSequence ?? tasks.lastSequence }, event.task)
      case 'task-reported': {
        const task = findTask(tasks, event.id)
        if (task === null) return tasks
        const { state, exitCode, message, at } = event
        const reported = { ...task, state, exitCode, message }
        if (at === undefined) return withTask(tasks, reported)
        // A worker may report only the end of a short task. An exit code shows that the task has run.
        const hasRun = hasTaskEnded(reported) ? exitCode !== null : hasTaskStarted(reported)
        const hasContainerBegun = task.image !== undefined && state === 'running' && task.state !== 'running'
        return withTask(tasks, {
          ...reported,
          ...(hasContainerBegun ? { runningAt: at } : {}),
          ...(hasRun && !hasTaskStarted(task) ? { startedAt: at } : {}),
          ...(hasTaskEnded(reported) ? { endedAt: at } : {}),
        })
      }
      case 'task-unwanted': {
        const task = findTask(tasks, event.id)
        return task === null ? tasks : withTask(tasks, { ...task, isUnwanted: true })
      }
      case 'task-removed':
        return withoutTasks({ ...tasks, pastIdentities: pastIdentitiesAfterEvent(tasks, event) }, [
          findTask(tasks, event.id),
        ])
      case 'ended-forgotten':
        return withoutTasks(
          { ...tasks, pastIdentities: pastIdentitiesAfterEvent(tasks, event) },
          event.ids.map((id) => findTask(tasks, id)),
        )
      case 'node-forgotten':
        return event.orphanedAt === undefined
          ? withoutTasks(tasks, valuesOfMap(tasksOnNode(tasks, event.nodeId)))
          : orphanTasksOfNode(tasks, event.nodeId, event.orphanedAt)
      case 'history-set':
        return { ...tasks, history: event.limit }
      case 'past-identity-kept':
        return { ...tasks, pastIdentities: pastIdentitiesAfterEvent(tasks, event) }
    }
  },

  *history(tasks) {
    if (tasks.history !== DEFAULT_TASK_HISTORY_LIMIT) yield { type: 'history-set', limit: tasks.history }
    let firstOnly = tasks.lastSequence === 0 ? {} : { lastSequence: tasks.lastSequence }
    for (const task of tasksInSnapshotOrder(tasks)) {
      yield { type: 'task-created', task, ...firstOnly }
      firstOnly = {}
    }
    for (const use of listPastIdentities(tasks.pastIdentities)) yield { type: 'past-identity-kept', use }
  },

  readers: { none: 'A task has a secret only by a grant in the catalogue of secrets.' },
  incidents: {
    *breakIn({ living }, { isManager }) {
      if (isManager && living.size > 0)
        yield {
          step: {
            kind: 'task',
            id: 'all',
            why: 'the manager may have started tasks, which get new values of secrets; remove each that you do not know',
            command: ['task', 'ls'],
          },
        }
    },
    restore: () => [
      {
        step: {
          kind: 'task',
          id: 'all',
          why: 'Tasks that were created since are unknown, and their nodes stop them. Create them again if you need them',
          command: ['task', 'ls'],
        },
      },
    ],
    retirement: { unaffected: 'Tasks belong to workers, and any manager can serve them.' },
  },

  kinds: {
    'task-created': { effect: 'gives' },
    'task-reported': { effect: 'gives' },
    'task-removed': { effect: 'takes' },
    'task-unwanted': { effect: 'takes' },
    'node-forgotten': { effect: 'takes' },
    'ended-forgotten': { effect: 'gives' },
    'history-set': { effect: 'gives' },
    'past-identity-kept': { effect: 'snapshot-only' },
  },

  sizeChange: storedSizeDelta,
}
