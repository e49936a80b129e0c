import type { Clock } from '@leastwise/base'
import { type AnnounceNodeEvent, toPublicError } from '@leastwise/contract'
import type { DeliveryMount } from './delivery-place.ts'

/** How often a worker checks that the files of its tasks are still there. */
const POLL_INTERVAL_MS = 2_000

const RESTORED_FILES_NOT_VISIBLE_ERROR = {
  code: 'MOUNT_FAILED',
  message:
    'a program in a namespace cannot see restored secret files, so it is stopped; keep the files from being deleted',
}

/** Restores the files of a task. Returns false if a program was stopped because it cannot see the restored files. */
export type RestoreFiles = () => Promise<boolean>

/**
 * Restores deleted files of running tasks. When an ordinary user logs out, systemd empties that user's shared memory.
 */
export interface DeletedFileWatcher {
  readonly add: (taskId: string, place: RestoreFiles) => void
  readonly remove: (taskId: string) => void
  /** Resolves when the watch has stopped. */
  readonly close: () => Promise<void>
}

export function createDeletedFileWatcher(
  mount: Pick<DeliveryMount, 'list'>,
  announce: AnnounceNodeEvent,
  clock: Clock,
): DeletedFileWatcher {
  const delivered = new Map<string, RestoreFiles>()
  const closed = new AbortController()
  let watching: Promise<void> | null = null

  const restoreFiles = async (): Promise<void> => {
    const there = new Set(await mount.list())
    for (const [taskId, place] of delivered) {
      if (there.has(taskId) || !delivered.has(taskId)) continue
      try {
        if (await place()) announce({ event: 'files-put-back', taskId })
        else announce({ event: 'files-missing', taskId, ...RESTORED_FILES_NOT_VISIBLE_ERROR })
      } catch (error) {
        if (delivered.has(taskId)) announce({ event: 'files-missing', taskId, ...toPublicError(error) })
      }
    }
  }
  const watch = async (): Promise<void> => {
    while (delivered.size > 0) {
      await clock.sleep(POLL_INTERVAL_MS, { signal: closed.signal })
      await restoreFiles().catch((error: unknown) => {
        if (!closed.signal.aborted) announce({ event: 'files-missing', ...toPublicError(error) })
      })
    }
    watching = null
  }
  return {
    add: (taskId, place) => {
      delivered.set(taskId, place)
      watching ??= watch().catch(() => undefined)
    },
    remove: (taskId) => {
      delivered.delete(taskId)
    },
    close: async () => {
      closed.abort()
      delivered.clear()
      await watching
    },
  }
}
