import { basename } from 'node:path'
import { isContainerTask, SPEC_LABEL } from '@leastwise/contract'
import type { Task } from '@leastwise/swarm'
import { handlerNameOf } from './handlers/handler-registry.ts'
import { holdsPortOrLock } from './ports-and-locks.ts'

/**
 * Tracks the tasks that were removed but still run. The manager does not wait for a removed task to end, and the task
 * may still hold a port or a lock. So the worker itself delays the start of a task that replaces it.
 */
export interface RemovedTaskTracker {
  readonly started: (task: Task) => void
  /** @param pid - Null if the task has started no program. A function alone delays only copies of its service. */
  readonly removed: (taskId: string, pid: number | null) => void
  readonly ended: (taskId: string) => void
  /** Whether the task must wait, because it replaces a removed task that is still in its grace period. */
  readonly delays: (task: Task) => boolean
}

/** Returns the program and its operands. A new release may have other directories and flags. */
const wordsOf = ({ container: { command, args } }: Task): readonly string[] =>
  [...command, ...args].filter((word) => !word.startsWith('-')).map((word) => basename(word))

/** Returns a text that is equal for a task and for a task that may replace it; null if that cannot be known. */
function workOf(task: Task): string | null {
  const handler = handlerNameOf(task)
  if (task.slot > 0) return `service ${task.serviceName}`
  if (handler !== null) return `function ${handler} ${task.container.labels[SPEC_LABEL] ?? ''}`
  return isContainerTask(task) ? null : `program ${wordsOf(task).slice(0, 2).join(' ')}`
}

const operandsOf = (task: Task): string => wordsOf(task).join('\0')

export function createRemovedTaskTracker(): RemovedTaskTracker {
  const tasks = new Map<string, { readonly work: string; readonly task: Task }>()
  /** For each removed task, the operands that its replacement has; null for any operands. */
  const removedByWork = new Map<string, Map<string, string | null>>()
  return {
    started: (task) => {
      const work = workOf(task)
      if (work !== null) tasks.set(task.id, { work, task })
    },
    removed: (taskId, pid) => {
      const { work, task } = tasks.get(taskId) ?? {}
      if (work === undefined || task === undefined || (work.startsWith('function ') && pid === null)) return
      // Jobs of one script differ in their operands. A server may get other operands at a restart.
      const isJob = work.startsWith('program ') && !(pid !== null && holdsPortOrLock(pid))
      const removed = removedByWork.get(work) ?? new Map<string, string | null>()
      removedByWork.set(work, removed.set(taskId, isJob ? operandsOf(task) : null))
    },
    ended: (taskId) => {
      const work = tasks.get(taskId)?.work
      if (work === undefined) return
      tasks.delete(taskId)
      const removed = removedByWork.get(work)
      if (removed?.delete(taskId) === true && removed.size === 0) removedByWork.delete(work)
    },
    delays: (task) => {
      const removed = removedByWork.size === 0 ? undefined : removedByWork.get(workOf(task) ?? '')
      if (removed === undefined) return false
      const operands = operandsOf(task)
      return [...removed.values()].some((one) => one === null || one === operands)
    },
  }
}
