import { createSerialQueue } from '@leastwise/base'
import { clearWrapper, type SealedLog } from '@leastwise/raftlog'
import { systemClock } from '@leastwise/raftlog/node'
import { codeOf } from '../../errors.ts'
import { unsignedIn } from '../ca/issuing/unsigned.ts'
import type { ManagerKeys } from '../keys/manager-keys.ts'
import type { BackgroundWork, Engine } from '../ports/engine.ts'
import { openStore } from '../state/store.ts'

const FINISH_MS = 1000

/** The embedded default: one manager, its log in its data directory. */
export function fileEngine(log: SealedLog, keys: ManagerKeys): Engine {
  // A change of the data key that a crash or a full disk cut short, now or before the last start.
  let isUnfinished = log.rotating
  const take = createSerialQueue()
  let next: Promise<void> | null = null
  const finish = async ({ store, announce }: BackgroundWork, signal: AbortSignal): Promise<void> => {
    for (;;) {
      if (isUnfinished)
        try {
          await log.rotateDek({ snapshot: store.snapshot, signal })
          isUnfinished = false
        } catch (error) {
          if (signal.aborted) return
          const code = codeOf(error) ?? 'INTERNAL'
          announce({ event: 'background-failed', code })
          // Nothing more can be written; the next start goes on with it.
          if (code === 'LOG_FAILED' || code === 'LOG_CLOSED') return
        }
      await systemClock.sleep(FINISH_MS, { signal })
    }
  }
  return {
    kind: 'file',
    source: log,
    repairedBytes: log.repair?.droppedBytes ?? null,
    openStore: async ({ onBroken }) => await openStore(log, onBroken),
    lock: async (wrapper, { identity, snapshot }) => {
      try {
        await keys.withIdentity(identity, async () => {
          await log.lock(wrapper, { snapshot })
        })
        return null
      } catch (error) {
        if (keys.wrapper() !== wrapper) throw error
        // The key file is under the new key, which nobody would be told if this failed.
        isUnfinished = true
        return codeOf(error) ?? 'INTERNAL'
      }
    },
    unlock: async () => {
      await log.rewrap(clearWrapper)
    },
    expel: async () => {
      // The only manager cannot be removed, and no other had the key.
      await Promise.resolve()
    },
    erase: async ({ snapshot }) => {
      // Segments hold more than what is to go: with their key, all of them go. That writes the whole state, once for all who come before it begins.
      next ??= take(async () => {
        next = null
        await log.rotateDek({ snapshot })
      })
      await next
    },
    isPrivate: () => true,
    sharePresence: async () => {
      // There are no others.
      await Promise.resolve()
    },
    background: async (work, { signal }) => {
      await Promise.all([finish(work, signal), work.issuing.issueAll(unsignedIn(work.store))])
    },
    close: async () => {
      await log.close()
    },
  }
}
