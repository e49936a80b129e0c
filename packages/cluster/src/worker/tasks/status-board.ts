import type { TaskStatusUpdate } from '@leastwise/swarm'
import { sleepUntilWoken } from '../../system/sleepers.ts'

/** The newest state of each task, and who waits for news of it. */
export interface StatusBoard {
  readonly post: (update: TaskStatusUpdate) => void
  /** The manager no longer asks for this task. */
  readonly forget: (taskId: string) => void
  /** Resolves when every reader has taken all that was posted and has come for more; at once when nobody reads. */
  readonly told: (options: { readonly signal: AbortSignal }) => Promise<void>
  /** All states first, then each change, until the signal fires. */
  readonly updates: (options: {
    readonly signal: AbortSignal
  }) => AsyncGenerator<readonly TaskStatusUpdate[], void, void>
}

export function createStatusBoard(): StatusBoard {
  const newest = new Map<string, TaskStatusUpdate>()
  /** What each reader has not seen yet. */
  const unread = new Set<Map<string, TaskStatusUpdate>>()
  const sleepers = new Set<() => void>()
  /** Readers that have come for more, and found nothing. */
  const idle = new Set<Map<string, TaskStatusUpdate>>()
  const waiting = new Set<() => void>()
  const rest = (): void => {
    for (const wake of [...waiting]) wake()
  }
  return {
    post: (update) => {
      for (const states of [newest, ...unread]) states.set(update.taskId, update)
      for (const wake of [...sleepers]) wake()
    },
    forget: (taskId) => {
      for (const states of [newest, ...unread]) states.delete(taskId)
    },
    told: async ({ signal }) => {
      while (!signal.aborted && [...unread].some((news) => news.size > 0 || !idle.has(news)))
        await sleepUntilWoken(waiting, signal)
    },
    updates: async function* ({ signal }) {
      const news = new Map(newest)
      unread.add(news)
      try {
        while (!signal.aborted) {
          if (news.size === 0) {
            idle.add(news)
            rest()
            await sleepUntilWoken(sleepers, signal)
            idle.delete(news)
          }
          const batch = [...news.values()]
          news.clear()
          if (batch.length > 0) yield batch
        }
      } finally {
        unread.delete(news)
        rest()
      }
    },
  }
}
