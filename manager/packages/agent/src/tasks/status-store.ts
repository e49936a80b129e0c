import { createNotifier } from '@leastwise/base'
import type { TaskStatusUpdate } from '@leastwise/swarm'
import { createReportDelay, type ReportDelay } from './report-delay.ts'

/** Holds the newest state of each task, and passes each change to the callers of `updates`. */
export interface TaskStatusStore {
  readonly post: (update: TaskStatusUpdate) => void
  /** Drops the state of a task that is no longer assigned. */
  readonly forget: (taskId: string) => void
  /**
   * Resolves when every caller of `updates` has read all updates and waits for more. Resolves at once if there is no
   * such caller.
   */
  readonly told: (options: { readonly signal: AbortSignal }) => Promise<void>
  /** Yields the current state of every task, and then each change, until the signal aborts. */
  readonly updates: (options: {
    readonly signal: AbortSignal
  }) => AsyncGenerator<readonly TaskStatusUpdate[], void, void>
}

/** Whether a status only says that a task has begun. The end of a short task makes such a status unnecessary. */
const isOrdinaryStart = ({ state, message }: TaskStatusUpdate): boolean =>
  (state === 'starting' || state === 'running') && message === state

export function createTaskStatusStore(delay: ReportDelay = createReportDelay(0)): TaskStatusStore {
  const newest = new Map<string, TaskStatusUpdate>()
  /** For each caller of `updates`, the updates that the caller has not read yet. */
  const unread = new Set<Map<string, TaskStatusUpdate>>()
  const posted = createNotifier()
  /** The callers of `updates` that wait for the next update. */
  const idle = new Set<Map<string, TaskStatusUpdate>>()
  const becameIdle = createNotifier()
  return {
    post: (update) => {
      newest.set(update.taskId, update)
      delay.later(() => {
        if (newest.get(update.taskId) !== update) return
        for (const pending of unread) pending.set(update.taskId, update)
        posted.notify()
      })
      if (!isOrdinaryStart(update)) delay.flush()
    },
    forget: (taskId) => {
      for (const states of [newest, ...unread]) states.delete(taskId)
    },
    told: async ({ signal }) => {
      while (!signal.aborted && [...unread].some((pending) => pending.size > 0 || !idle.has(pending)))
        await becameIdle.wait(signal)
    },
    updates: async function* ({ signal }) {
      const pending = new Map(newest)
      unread.add(pending)
      try {
        while (!signal.aborted) {
          if (pending.size === 0) {
            idle.add(pending)
            becameIdle.notify()
            await posted.wait(signal)
            idle.delete(pending)
          }
          const batch = [...pending.values()]
          pending.clear()
          if (batch.length > 0) yield batch
        }
      } finally {
        unread.delete(pending)
        becameIdle.notify()
      }
    },
  }
}
