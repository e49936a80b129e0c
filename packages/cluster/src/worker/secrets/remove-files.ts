import type { Clock } from '@leastwise/identity'
import { withdraw } from '@leastwise/secrets'
import type { TmpfsMount } from '@leastwise/secrets/node'
import type { AnnounceNode } from '../../contract/events.ts'
import { publicFace } from '../../errors.ts'
import { createSharedAbort } from '../../system/shared-abort.ts'

const FIRST_PAUSE_MS = 100
const LONGEST_PAUSE_MS = 60_000

/** Takes the files of tasks away, however often it needs. Nothing here rejects: a fault is announced, and costs neither the worker nor another task. */
export interface FileReturn {
  /** Settles after the first attempt; what failed is tried again until it succeeds, and `onWiped` is called then. */
  readonly takeBack: (taskId: string, onWiped?: () => void) => Promise<void>
  /** The same for whatever lies on the mount. */
  readonly takeBackAll: () => Promise<void>
  /** Ends the waiting between attempts, tries once more for everything, and says how many tasks still have files. */
  readonly leave: () => Promise<number>
}

export function createFileReturn(
  mount: Pick<TmpfsMount, 'list' | 'place' | 'withdraw'>,
  announce: AnnounceNode,
  clock: Clock,
): FileReturn {
  const leaving = createSharedAbort()
  const due = new Set<string>()
  const listeners = new Map<string, () => void>()
  const attempt = async (taskId: string): Promise<void> => {
    try {
      await withdraw(mount, taskId)
      due.delete(taskId)
      listeners.get(taskId)?.()
      listeners.delete(taskId)
    } catch (error) {
      due.add(taskId)
      announce({ event: 'wipe-failed', taskId, ...publicFace(error) })
    }
  }
  const left = async (): Promise<readonly string[]> => {
    try {
      return await mount.list()
    } catch (error) {
      announce({ event: 'wipe-failed', ...publicFace(error) })
      return [...due]
    }
  }
  const goOn = async (taskId: string): Promise<void> => {
    for (let ms = FIRST_PAUSE_MS; due.has(taskId); ms = Math.min(2 * ms, LONGEST_PAUSE_MS)) {
      await clock.sleep(ms, { signal: leaving.signal })
      // Somebody else may have succeeded, and the task may have new files since.
      if (due.has(taskId)) await attempt(taskId)
    }
  }
  const takeBack = async (taskId: string, onWiped?: () => void): Promise<void> => {
    if (onWiped !== undefined) listeners.set(taskId, onWiped)
    const isTried = due.has(taskId)
    await attempt(taskId)
    // The pause is the one thing that rejects: the node leaves, and takes everything back at once.
    if (!isTried) goOn(taskId).catch(() => undefined)
  }
  return {
    takeBack,
    takeBackAll: async () => {
      for (const taskId of await left()) await takeBack(taskId)
    },
    leave: async () => {
      leaving.abort()
      for (const taskId of await left()) await attempt(taskId)
      return (await left()).length
    },
  }
}
