import { formatImageMessage } from '@leastwise/contract'
import type { Task } from '@leastwise/swarm'
import { checkSecretRestrictions } from '../secrets/secret-reach.ts'
import type { TaskRunOptions } from './checked-start.ts'
import type { TaskStatusStore } from './status-store.ts'
import { createTaskStatusReporter } from './task-reports.ts'

/**
 * Prepares the tasks that the manager wants ready, but not running. So the manager learns whether the next copy of a
 * service can start before it stops the old copy.
 */
export interface AdvancePreparations {
  /** Admits a task and pulls its image. Then reports the task as `ready`, or as `rejected`. */
  readonly begin: (task: Task) => void
  readonly cancel: (taskId: string) => void
  readonly cancelAll: () => void
}

/** @param releaseSecrets - Wipes the secrets of a rejected task. */
export function createAdvancePreparations(
  options: TaskRunOptions,
  board: TaskStatusStore,
  releaseSecrets: (taskId: string) => void,
): AdvancePreparations {
  const { post, reject } = createTaskStatusReporter({ ...options, board, isStopping: () => false })
  const begun = new Map<string, AbortController>()
  const prepare = async (task: Task, signal: AbortSignal): Promise<void> => {
    try {
      const admitted = await options.admission?.(task, signal)
      checkSecretRestrictions(task, options.zone)
      signal.throwIfAborted()
      const { image = null } = (await options.programs?.prepare(task, { admitted, post, signal })) ?? {}
      signal.throwIfAborted()
      post(task.id, 'ready', image === null ? {} : { message: formatImageMessage(image) })
    } catch (error) {
      if (signal.aborted) return
      releaseSecrets(task.id)
      await reject(task.id, error, null)
    }
  }
  return {
    begin: (task) => {
      if (begun.has(task.id)) return
      // A Docker manager and a single task get the answer at once. Their task is checked when it starts.
      if (task.slot === 0 || task.serviceId !== '') {
        post(task.id, 'ready')
        return
      }
      const cancelled = new AbortController()
      begun.set(task.id, cancelled)
      void prepare(task, cancelled.signal)
    },
    cancel: (taskId) => {
      begun.get(taskId)?.abort()
      begun.delete(taskId)
    },
    cancelAll: () => {
      for (const cancelled of begun.values()) cancelled.abort()
      begun.clear()
    },
  }
}
