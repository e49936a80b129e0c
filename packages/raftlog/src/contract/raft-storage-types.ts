/** An entry of a Raft log. Indices and terms count from 1. */
export interface RaftEntry {
  readonly index: number
  readonly term: number
  readonly data: Uint8Array
}

/** The state of the state machine after all entries up to and including `index`. `term` is the term of that entry. */
export type RaftSnapshot = RaftEntry

/** The state that a Raft node must store durably besides its entries: its term, its vote and its commit index. */
export interface RaftHardState {
  readonly term: number
  /** The node that got this node's vote in `term`: 1 to 64 visible ASCII characters, or null. */
  readonly vote: string | null
  /** The last index that is known to be committed. */
  readonly commit: number
}

/** The data that a Raft library must store before it sends its messages. etcd's Raft calls it `Ready`. */
export interface RaftUpdate {
  readonly hardState?: RaftHardState | null
  /** A snapshot from the leader. It replaces all stored entries, or only those up to an entry with its index and term. */
  readonly snapshot?: RaftSnapshot | null
  /** Consecutive entries, of any terms. The first one that differs from the stored entry replaces all later ones. */
  readonly entries?: readonly RaftEntry[]
}

/**
 * The storage of one Raft node in an encrypted log. Reads are synchronous, and show only what is durable. The newest
 * snapshot and the entries that are not compacted are held in memory. Do not change the bytes of `snapshot`.
 */
export interface RaftStorage extends AsyncDisposable {
  /**
   * The stored term, vote and commit index. In a new storage, `term` and `commit` are 0. `commit` is never lower than
   * the index of the snapshot.
   */
  readonly hardState: RaftHardState
  /** It is not enumerable, so that a logger does not print it. */
  readonly snapshot: RaftSnapshot | null
  /** The index of the first entry that can be read; `lastIndex + 1` if there is none. */
  readonly firstIndex: number
  readonly lastIndex: number
  /** Returns the term at an index from `firstIndex - 1` to `lastIndex`, and null for other indices. */
  readonly termAt: (index: number) => number | null
  /**
   * Returns the entries from `from` up to, but not including, `to`.
   *
   * @param maxBytes - A limit for their data together. The first entry is returned even if it is larger.
   * @throws RaftLogError `LOG_GAP` if `from` is lower than `firstIndex`.
   */
  readonly entries: (from: number, to?: number, maxBytes?: number) => readonly RaftEntry[]
  /**
   * Stores an update, and resolves when it is durable. After a crash, the storage may have the update's snapshot and
   * only some of its first entries. The hard state is always consistent with the stored entries.
   *
   * If the update repeats a committed entry with the same term, the stored entry stays, even if the data differs.
   *
   * @throws RangeError if the update leaves a gap, gives a committed entry another term, lowers the term or the commit
   *   index, or changes the vote of a term. Nothing is stored then.
   */
  readonly save: (update: RaftUpdate) => Promise<void>
  /**
   * Stores a snapshot of this node's own state machine. The entries stay until `compact`. If `index` is committed, a
   * later `save` of entries or a hard state does not wait for the snapshot. So only this promise tells you that the
   * snapshot is durable.
   */
  readonly saveSnapshot: (snapshot: Pick<RaftSnapshot, 'data' | 'index'>) => Promise<void>
  /** Drops the entries up to and including `upTo`, which the snapshot must cover, and deletes their files. */
  readonly compact: (upTo: number) => Promise<void>
  /** Waits for earlier calls, and closes the log. */
  readonly close: () => Promise<void>
}

/**
 * The result of `openRaftStorage`. Later releases add methods and fields here, so give a mock the type
 * {@link RaftStorage}.
 */
export interface OpenRaftStorage extends RaftStorage {
  /**
   * Drops all entries from the index `from` on, atomically, and resolves when that is durable. The hard state stays.
   *
   * @throws RangeError if one of these entries is committed or in the snapshot.
   */
  readonly truncate: (from: number) => Promise<void>
  /**
   * Sets or changes the unlock key (KEK). It also replaces the data key (DEK), and encrypts the snapshot and all
   * entries again, including uncommitted ones. Reads go on, and writes wait.
   *
   * Store the key safely first. After a crash or a rejection, the storage needs either this key or the previous key.
   *
   * @throws RaftLogError `UNLOCK_KEY_MALFORMED`, `DISK_FULL`.
   */
  readonly lock: (options: { readonly unlockKey: string | Uint8Array }) => Promise<void>
}
