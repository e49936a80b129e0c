import type { KeyWrapper, Membership } from '@leastwise/identity'
import type { BackupSource, SealedLog, SnapshotSource } from '@leastwise/raftlog'
import type { LogBroker, SwarmManager } from '@leastwise/swarm'
import type { Announce } from '../../contract/events.ts'
import type { ManagerIdentity, ManagerKeys } from '../keys/manager-keys.ts'
import type { PresenceBoard } from '../state/presence-board.ts'
import type { Store } from '../state/store.ts'
import type { Issuing } from './issuing.ts'
import type { Replicas } from './replicas.ts'

/** A manager that shares the log. */
export interface LogMember {
  readonly clusterId: string
  readonly nodeId: string
  readonly keys: ManagerKeys
  /** This manager's data for the shared log, as stored in the key file. */
  readonly bytes: Uint8Array
  readonly now: () => number
  readonly signal: AbortSignal
}

/** The dependencies of the background work that one manager does for the whole cluster. */
export interface BackgroundWork {
  readonly announce: Announce
  readonly issuing: Issuing
  readonly now: () => number
  readonly store: Store
}

/** The dependencies for telling other managers which nodes are connected. */
export interface PresenceWork {
  readonly announce: Announce
  readonly presence: PresenceBoard
  readonly store: Store
  /** Is notified when another running process has the identity of this manager. */
  readonly manager: Pick<SwarmManager, 'rival'>
  /** Reads the output of tasks from the nodes that are connected here. */
  readonly logs: Pick<LogBroker, 'read'>
}

/** Stores the cluster's state: in a log of this manager alone, or in a log that several managers share. */
export interface Engine {
  readonly kind: 'etcd' | 'file' | 'postgres'
  /** Absent for a manager with a key file. */
  readonly replicas?: Replicas
  /** The source of backups. It also tells how far back the log reaches. */
  readonly source: BackupSource & Pick<SealedLog, 'firstIndex' | 'snapshotAt'>
  /** How many bytes of an unfinished write were dropped when the log was opened, or null. */
  readonly repairedBytes: number | null
  readonly openStore: (options: {
    readonly signal: AbortSignal
    readonly fail: (error: unknown) => void
    /** Called when no more writes are possible until the next start. Durable data can still be read. */
    readonly onBroken?: (error: Error) => void
  }) => Promise<Store>
  /**
   * Wraps this manager's keys with another key. Keys that were stored unprotected are replaced. The same write saves
   * `identity`. If the call rejects, the old key stays in force.
   *
   * @returns null when the old key opens nothing any more. Otherwise the code of the error that prevented this; the
   * background work then continues the change.
   */
  readonly lock: (
    wrapper: KeyWrapper,
    options: { readonly identity: ManagerIdentity; readonly snapshot: SnapshotSource },
  ) => Promise<string | null>
  readonly unlock: () => Promise<void>
  /** Takes away a removed manager's means to read the log. */
  readonly expel: (nodeId: string, options: { readonly snapshot: SnapshotSource }) => Promise<void>
  /**
   * Removes values that the state has dropped from all data written earlier. The call can be repeated after a failure.
   */
  readonly erase: (options: { readonly snapshot: SnapshotSource }) => Promise<void>
  /** Whether only the current managers can read what is written from now on. */
  readonly isPrivate: (members: Membership) => boolean
  /**
   * Tells the other managers which nodes are connected to this one, and receives their lists, until the signal fires.
   * Rejects when another process with the identity of this manager was there first.
   */
  readonly sharePresence: (work: PresenceWork, options: { readonly signal: AbortSignal }) => Promise<void>
  /** Runs the work that one manager does for the whole cluster, until it is done or the signal fires. */
  readonly background: (work: BackgroundWork, options: { readonly signal: AbortSignal }) => Promise<void>
  readonly close: () => Promise<void>
}
