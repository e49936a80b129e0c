import { setTimeout as pause } from 'node:timers/promises'
import type { AnnounceNode } from '../announce.ts'
import { publicFace } from '../errors.ts'
import type { DeliveryMount } from './mount.ts'

/** How often a worker checks that the files of its tasks are still there. */
const LOOK_MS = 2_000

/** Puts deleted files of running tasks back. At the logout of an ordinary user, systemd empties that user's shared memory. */
export interface FileWatch {
  /** @param place - Puts the files of the task there again. */
  readonly add: (taskId: string, place: () => Promise<string>) => void
  readonly remove: (taskId: string) => void
  /** Resolves when no file is put back any more. */
  readonly close: () => Promise<void>
}

export function createFileWatch(mount: Pick<DeliveryMount, 'list'>, announce: AnnounceNode): FileWatch {
  const delivered = new Map<string, () => Promise<string>>()
  const closed = new AbortController()
  let watching: Promise<void> | null = null

  const putBack = async (): Promise<void> => {
    const there = new Set(await mount.list())
    for (const [taskId, place] of delivered) {
      if (there.has(taskId) || !delivered.has(taskId)) continue
      await place()
      announce({ event: 'files-put-back', taskId })
    }
  }
  const watch = async (): Promise<void> => {
    while (delivered.size > 0) {
      await pause(LOOK_MS, undefined, { signal: closed.signal, ref: false })
      await putBack().catch((error: unknown) => {
        if (!closed.signal.aborted) announce({ event: 'files-missing', ...publicFace(error) })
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
