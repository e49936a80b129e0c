import { createSerialQueue } from '@leastwise/base'
import type { KeyWrapper, Membership } from '@leastwise/identity'
import { type BackupSource, clearWrapper, type SealedLog, type SnapshotSource } from '@leastwise/raftlog'
import { systemClock } from '@leastwise/raftlog/node'
import type { SwarmManager } from '@leastwise/swarm'
import { codeOf } from '../../errors.ts'
import { unsignedIn } from '../ca/issuing/unsigned.ts'
import type { ManagerIdentity, ManagerKeys } from '../keys/manager-keys.ts'
import type { Needs } from '../ports/parts.ts'
import { openStore, type Store } from '../state/store.ts'

/** What the work that one manager does for all has to hand. */
export type BackgroundWork = Needs<'announce' | 'issuing' | 'now' | 'store'>

/** What telling other managers about nodes needs. */
export interface PresenceWork extends Needs<'announce' | 'presence' | 'store'> {
  /** Told that another process lives which has the identity of this manager. */
  readonly manager: Pick<SwarmManager, 'rival'>
}

/** Where the cluster's state lies: in a log of this manager's own, or in one that several managers share. */
export interface Engine {
  readonly kind: 'etcd' | 'file'
  /** What a backup is made of, and how far back the log reaches. */
  readonly source: BackupSource & Pick<SealedLog, 'firstIndex' | 'snapshotAt'>
  /** Bytes of an unfinished write that opening dropped, or null. */
  readonly repairedBytes: number | null
  readonly openStore: (options: {
    readonly signal: AbortSignal
    readonly fail: (error: unknown) => void
    /** Nothing more can be written until the next start; what is durable can still be read. */
    readonly onBroken?: (error: Error) => void
  }) => Promise<Store>
  /**
   * Wraps what this manager keeps under another key. What had lain open before is replaced; `identity` goes in the same write.
   *
   * @returns null when nothing opens with the old key any more; else the code of what stood in the way, and the background goes on
   * with it. Once it rejects, the old key is the one that counts.
   */
  readonly lock: (
    wrapper: KeyWrapper,
    options: { readonly identity: ManagerIdentity; readonly snapshot: SnapshotSource },
  ) => Promise<string | null>
  readonly unlock: () => Promise<void>
  /** Takes from a manager that was removed what it could read the log with. */
  readonly expel: (nodeId: string, options: { readonly snapshot: SnapshotSource }) => Promise<void>
  /** Removes what was erased from the state from everything that was written before; if it rejects, it can be repeated. */
  readonly erase: (options: { readonly snapshot: SnapshotSource }) => Promise<void>
  /** Whether nobody but the managers of now can read what is written from here on. */
  readonly isPrivate: (members: Membership) => boolean
  /**
   * Tells the other managers which nodes are connected to this one, and hears the same of them, until the signal fires. It rejects when another process with
   * the identity of this manager was there first.
   */
  readonly sharePresence: (work: PresenceWork, options: { readonly signal: AbortSignal }) => Promise<void>
  /** What one manager has to do for all, until the signal fires or it is done. */
  readonly background: (work: BackgroundWork, options: { readonly signal: AbortSignal }) => Promise<void>
  readonly close: () => Promise<void>
}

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
