import type { Task } from '@leastwise/swarm'

/**
 * Tracks the copies of services that were removed and still run. The manager does not wait for the end of a removed
 * task, so the worker delays the service's next copies itself.
 */
export interface RemovedCopies {
  readonly started: (task: Task) => void
  readonly removed: (taskId: string) => void
  readonly ended: (taskId: string) => void
  /** Whether the task is a copy of a service that has a removed copy in its grace period. */
  readonly delays: (task: Task) => boolean
}

export function createRemovedCopies(): RemovedCopies {
  const serviceByTask = new Map<string, string>()
  const removedByService = new Map<string, Set<string>>()
  return {
    started: ({ id, serviceName, slot }) => {
      if (slot > 0) serviceByTask.set(id, serviceName)
    },
    removed: (taskId) => {
      const service = serviceByTask.get(taskId)
      if (service !== undefined)
        removedByService.set(service, (removedByService.get(service) ?? new Set<string>()).add(taskId))
    },
    ended: (taskId) => {
      const service = serviceByTask.get(taskId)
      if (service === undefined) return
      serviceByTask.delete(taskId)
      const removed = removedByService.get(service)
      if (removed?.delete(taskId) === true && removed.size === 0) removedByService.delete(service)
    },
    delays: ({ serviceName, slot }) => slot > 0 && removedByService.has(serviceName),
  }
}
