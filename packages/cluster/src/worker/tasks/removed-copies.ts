import type { Task } from '@leastwise/swarm'

/**
 * Tracks the copies (replicas) of services that were removed but still run. The manager does not wait for a removed
 * task to end. So the worker itself delays the start of new copies of the same service.
 */
export interface RemovedServiceCopyTracker {
  readonly started: (task: Task) => void
  readonly removed: (taskId: string) => void
  readonly ended: (taskId: string) => void
  /** Whether the task must wait, because a removed copy of the same service is still in its grace period. */
  readonly delays: (task: Task) => boolean
}

export function createRemovedServiceCopyTracker(): RemovedServiceCopyTracker {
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
