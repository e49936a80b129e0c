import type { KeyWrapper, Membership } from '@leastwise/identity'
import type { BackupSource, SealedLog, SnapshotSource } from '@leastwise/raftlog'
import type { SwarmManager } from '@leastwise/swarm'
import type { Announce } from '../../contract/events.ts'
import type { ManagerIdentity, ManagerKeys } from '../keys/manager-keys.ts'
import type { PresenceBoard } from '../state/presence-board.ts'
import type { Store } from '../state/store.ts'
import type { Issuing } from './issuing.ts'

/** A manager that shares the log. */
export interface LogMember {
  readonly clusterId: string
  readonly nodeId: string
  readonly keys: ManagerKeys
  /** What the key file keeps of this manager's part in the log. */
  readonly bytes: Uint8Array
  readonly now: () => number
  readonly signal: AbortSignal
}

/** What the work that one manager does for all has to hand. */
export interface BackgroundWork {
  readonly announce: Announce
  readonly issuing: Issuing
  readonly now: () => number
  readonly store: Store
}

/** What telling other managers about nodes needs. */
export interface PresenceWork {
  readonly announce: Announce
  readonly presence: PresenceBoard
  readonly store: Store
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
