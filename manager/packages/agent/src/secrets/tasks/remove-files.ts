import { type Clock, createBackoff } from '@leastwise/base'
import { type AnnounceNodeEvent, createSharedAbortController, toPublicError } from '@leastwise/contract'
import { withdraw } from '@leastwise/secrets/delivery/delivery.ts'
import type { TmpfsMount } from '@leastwise/secrets/node/tmpfs/tmpfs-mount.ts'

const FIRST_RETRY_PAUSE_MS = 100
const MAX_RETRY_PAUSE_MS = 60_000

/**
 * Removes the secret files of tasks, and retries until the removal succeeds. No method rejects. A failure is reported
 * as an event, and affects neither the worker nor other tasks.
 */
export interface FileRemover {
  /**
   * Removes the secret files of a task. Settles after the first attempt. A failed attempt is retried, and `onWiped` is
   * called after the removal has succeeded.
   */
  readonly remove: (taskId: string, onWiped?: () => void) => Promise<void>
  /** Records that the task is about to get files. */
  readonly placing: (taskId: string) => void
  /** Like `remove`. The mount is used only if `placing` was called for the task, or an earlier removal has failed. */
  readonly removeIfPlaced: (taskId: string, onWiped?: () => void) => Promise<void>
  /** Like `remove`, for the files of every task on the mount. */
  readonly removeAll: () => Promise<void>
  /** Stops the retries, makes one last attempt for every task, and returns how many tasks still have files. */
  readonly leave: () => Promise<number>
}

export function createFileRemover(
  mount: Pick<TmpfsMount, 'list' | 'place' | 'withdraw'>,
  announce: AnnounceNodeEvent,
  clock: Clock,
): FileRemover {
  const leaving = createSharedAbortController()
  const due = new Set<string>()
  const placed = new Set<string>()
  const listeners = new Map<string, () => void>()
  const attempt = async (taskId: string): Promise<void> => {
    try {
      await withdraw(mount, taskId)
      due.delete(taskId)
      listeners.get(taskId)?.()
      listeners.delete(taskId)
    } catch (error) {
      due.add(taskId)
      announce({ event: 'wipe-failed', taskId, ...toPublicError(error) })
    }
  }
  const left = async (): Promise<readonly string[]> => {
    try {
      return await mount.list()
    } catch (error) {
      announce({ event: 'wipe-failed', ...toPublicError(error) })
      return [...due]
    }
  }
  const retry = async (taskId: string): Promise<void> => {
    const backoff = createBackoff({ firstMs: FIRST_RETRY_PAUSE_MS, maxMs: MAX_RETRY_PAUSE_MS })
    while (due.has(taskId)) {
      await clock.sleep(backoff.next(), { signal: leaving.signal })
      // The removal is skipped if another call has already removed the files during the pause. The task may have new
      // files by now.
      if (due.has(taskId)) await attempt(taskId)
    }
  }
  const remove = async (taskId: string, onWiped?: () => void): Promise<void> => {
    if (onWiped !== undefined) listeners.set(taskId, onWiped)
    const isTried = due.has(taskId)
    await attempt(taskId)
    // `retry` rejects only if the node stops during its pause. The node then removes all files at once.
    if (!isTried) retry(taskId).catch(() => undefined)
  }
  return {
    remove,
    placing: (taskId) => {
      placed.add(taskId)
    },
    removeIfPlaced: async (taskId, onWiped) => {
      if (placed.delete(taskId) || due.has(taskId)) await remove(taskId, onWiped)
      else onWiped?.()
    },
    removeAll: async () => {
      for (const taskId of await left()) await remove(taskId)
    },
    leave: async () => {
      leaving.abort()
      for (const taskId of await left()) await attempt(taskId)
      return (await left()).length
    },
  }
}
