import { emptySharedMap, valuesOf } from '../../../storage/shared-map.ts'
import type { StatePart } from '../state-part.ts'
import { jsonBytes } from '../stored-size.ts'
import { decideTasks, type TaskCommand } from './decide-tasks.ts'
import { endedIds, noEndedTasks } from './ended-tasks.ts'
import {
  byAge,
  findTask,
  hasBegun,
  hasEnded,
  listTasks,
  type TaskEvent,
  type TaskList,
  type TaskRecord,
  tasksOn,
  withoutTasks,
  withTask,
} from './task-records.ts'

export type { TaskCommand } from './decide-tasks.ts'
export * from './task-records.ts'

/** The number of ended tasks that are kept, unless the operator sets another number. */
const DEFAULT_HISTORY = 10_000

/** Release 0.1 ignores these fields of a task, and would start the task with incomplete settings. */
const FIELDS_OF_GENERATION_2 = ['env', 'secretSignal', 'service', 'spec', 'templates'] as const

/**
 * The space that is reserved for each task in a snapshot. It covers the reported fields with the longest message, and
 * the overhead of the task's events.
 */
const TASK_BYTES = 4096

/**
 * The fields that a node's reports change. `TASK_BYTES` reserves space for them, so a full cluster refuses no report.
 */
const REPORTED = {
  state: undefined,
  exitCode: undefined,
  message: undefined,
  startedAt: undefined,
  endedAt: undefined,
} satisfies Partial<Record<keyof TaskRecord, undefined>>

/**
 * Returns the size of a task in a snapshot. It counts all fields except the reported ones, including fields that later
 * releases add. Secrets and service count twice, because the task's grant also stores them.
 */
const sizeOfTask = (task: TaskRecord): number =>
  TASK_BYTES + jsonBytes([{ ...task, ...REPORTED }, task.secrets, task.service])

const sizeOfAll = (tasks: Iterable<TaskRecord | null>): number => {
  let size = 0
  for (const task of tasks) if (task !== null) size += sizeOfTask(task)
  return size
}

function sizeChange(tasks: TaskList, event: TaskEvent): number {
  switch (event.type) {
    case 'task-created':
      return sizeOfTask(event.task)
    case 'task-removed':
      return -sizeOfAll([findTask(tasks, event.id)])
    case 'ended-forgotten':
      return -sizeOfAll(event.ids.map((id) => findTask(tasks, id)))
    case 'node-forgotten':
      return event.orphanedAt === undefined ? -sizeOfAll(valuesOf(tasksOn(tasks, event.nodeId))) : 0
    case 'history-set':
    case 'task-reported':
      return 0
  }
}

/** Marks the active tasks of a removed node as orphaned. Every manager ends them in the same order. */
function withOrphans(tasks: TaskList, nodeId: string, endedAt: number): TaskList {
  const living = [...valuesOf(tasksOn(tasks, nodeId))].filter((task) => !hasEnded(task)).sort(byAge)
  return living.reduce((list, task) => {
    const when = hasBegun(task) ? 'while it ran' : 'before it had reported a start'
    const message = `unknown end: its node was removed ${when}; start a new task if the work has to be done`
    return withTask(list, { ...task, state: 'orphaned', message, endedAt })
  }, tasks)
}

/** The cluster's tasks, with the last report about each. */
export const taskList: StatePart<TaskList, TaskCommand, TaskEvent> = {
  initial: {
    byId: emptySharedMap(),
    byNode: emptySharedMap(),
    living: emptySharedMap(),
    ended: noEndedTasks,
    history: DEFAULT_HISTORY,
  },

  decide: decideTasks,

  evolve(tasks: TaskList, event: TaskEvent): TaskList {
    switch (event.type) {
      case 'task-created':
        return withTask(tasks, event.task)
      case 'task-reported': {
        const task = findTask(tasks, event.id)
        if (task === null) return tasks
        const { state, exitCode, message, at } = event
        const reported = { ...task, state, exitCode, message }
        if (at === undefined) return withTask(tasks, reported)
        if (hasEnded(reported)) return withTask(tasks, { ...reported, endedAt: at })
        return withTask(tasks, hasBegun(reported) && !hasBegun(task) ? { ...reported, startedAt: at } : reported)
      }
      case 'task-removed':
        return withoutTasks(tasks, [findTask(tasks, event.id)])
      case 'ended-forgotten':
        return withoutTasks(
          tasks,
          event.ids.map((id) => findTask(tasks, id)),
        )
      case 'node-forgotten':
        return event.orphanedAt === undefined
          ? withoutTasks(tasks, valuesOf(tasksOn(tasks, event.nodeId)))
          : withOrphans(tasks, event.nodeId, event.orphanedAt)
      case 'history-set':
        return { ...tasks, history: event.limit }
    }
  },

  // Active tasks come first, then the ended tasks in the order in which they ended.
  *history(tasks) {
    if (tasks.history !== DEFAULT_HISTORY) yield { type: 'history-set', limit: tasks.history }
    for (const task of listTasks(tasks)) if (!hasEnded(task)) yield { type: 'task-created', task }
    for (const id of endedIds(tasks.ended)) {
      const task = findTask(tasks, id)
      if (task !== null) yield { type: 'task-created', task }
    }
  },

  kinds: {
    'task-created': {
      effect: 'gives',
      generation: ({ task }) => (FIELDS_OF_GENERATION_2.some((name) => task[name] !== undefined) ? 2 : 1),
    },
    'task-reported': { effect: 'gives', generation: 1 },
    'task-removed': { effect: 'takes', generation: 1 },
    'node-forgotten': { effect: 'takes', generation: 1 },
    'ended-forgotten': { effect: 'gives', generation: 1 },
    'history-set': { effect: 'gives', generation: 1 },
  },

  sizeChange,
}
