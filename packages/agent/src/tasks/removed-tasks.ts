import { basename } from 'node:path'
import { isContainerTask, SPEC_LABEL } from '@leastwise/contract'
import type { Task } from '@leastwise/swarm'
import { handlerNameOf } from './handlers/handler-registry.ts'

/**
 * Tracks the tasks that were removed but still run. The manager does not wait for a removed task to end, and the task
 * may still hold a port or a lock. So the worker itself delays the start of a task that replaces it.
 */
export interface RemovedTaskTracker {
  readonly started: (task: Task) => void
  /** @param hasPrograms - Whether the task has started a program. A function alone delays only copies of its service. */
  readonly removed: (taskId: string, hasPrograms: boolean) => void
  readonly ended: (taskId: string) => void
  /** Whether the task must wait, because it replaces a removed task that is still in its grace period. */
  readonly delays: (task: Task) => boolean
}

/** Returns a text that is equal for a task and for a task that replaces it; null if that cannot be known. */
function workOf(task: Task): string | null {
  const { command, args, labels } = task.container
  const handler = handlerNameOf(task)
  if (task.slot > 0) return `service ${task.serviceName}`
  if (handler !== null) return `function ${handler} ${labels[SPEC_LABEL] ?? ''}`
  if (isContainerTask(task)) return null
  // The program and its first operand, such as `node server.js`. A new release may have other directories and flags.
  const words = [...command, ...args].filter((word) => !word.startsWith('-')).slice(0, 2)
  return `program ${words.map((word) => basename(word)).join(' ')}`
}

export function createRemovedTaskTracker(): RemovedTaskTracker {
  const workByTask = new Map<string, string>()
  const removedByWork = new Map<string, Set<string>>()
  return {
    started: (task) => {
      const work = workOf(task)
      if (work !== null) workByTask.set(task.id, work)
    },
    removed: (taskId, hasPrograms) => {
      const work = workByTask.get(taskId)
      if (work === undefined || (work.startsWith('function ') && !hasPrograms)) return
      removedByWork.set(work, (removedByWork.get(work) ?? new Set<string>()).add(taskId))
    },
    ended: (taskId) => {
      const work = workByTask.get(taskId)
      if (work === undefined) return
      workByTask.delete(taskId)
      const removed = removedByWork.get(work)
      if (removed?.delete(taskId) === true && removed.size === 0) removedByWork.delete(work)
    },
    delays: (task) => removedByWork.size > 0 && removedByWork.has(workOf(task) ?? ''),
  }
}
