// The contract of a log. Each implementation reads its options here, and checks its writes with `append-rules.ts`.

import { ANYTHING, copyArgument, FUNCTION, OBJECT, optional, type Rules, readOptions } from '@leastwise/base'
import type { Entry, Position, Snapshot } from '../entry.ts'
import type { HardState } from '../format/hard-state.ts'
import { BIGINT, SIGNAL } from '../port-rules.ts'
import type { KeyWrapper } from '../ports.ts'

/** The result of an append: the indices of its first and its last entry. */
export interface Appended {
  readonly first: bigint
  readonly last: bigint
}

/** Options of {@link SealedLog.append}. */
export interface AppendOptions {
  /**
   * The term of all appended entries. It must not be lower than the term of the preceding entry. Default: the term of
   * the last entry, or 1 in an empty log.
   */
  readonly term?: bigint
  /**
   * The index of the first appended entry. Default: the index after the last entry. If the index exists, all entries
   * from it on are replaced atomically: readers, and the log after a crash, have either the old entries or the new
   * ones. Entries that are committed or covered by a snapshot cannot be replaced.
   */
  readonly at?: bigint
  /** A Raft hard state to store atomically with the entries. */
  readonly state?: HardState
  /** If the signal is already aborted, the append rejects. A later abort does not cancel the append. */
  readonly signal?: AbortSignal
}

/** The indices of the entries to read. `from` and `to` are inclusive. */
export interface EntryRange {
  /** The index of the first entry to read. Default: the first entry of the log. */
  readonly from?: bigint
  /** The index of the last entry to read. Default: the last entry that is durable at the time of the call. */
  readonly to?: bigint
  readonly signal?: AbortSignal
}

/**
 * A callback that returns a snapshot of the application's state, at the index `atLeast` or later. The log calls it
 * during a key rotation, while appends continue. So the application must first apply all entries up to `atLeast`. That
 * is the last entry, or in a log with a hard state the last entry that is committed or in a snapshot. The snapshot is
 * stored with the term of its entry, which {@link SealedLog.termAt} returns.
 *
 * The callback may append and read entries. It must not await a call on the same log that saves a snapshot, compacts,
 * changes keys or closes. Those calls wait for the rotation, so that would deadlock.
 */
export type SnapshotSource = (atLeast: bigint) => Snapshot | Promise<Snapshot>

/** Options of a data key rotation: {@link SealedLog.rotateDek} and {@link SealedLog.lock}. */
export interface RotationOptions {
  readonly snapshot: SnapshotSource
  /**
   * Cancels the rotation, if it aborts before the log starts to encrypt with the new key. The log is then unchanged.
   */
  readonly signal?: AbortSignal
}

/** Describes a write that a crash has interrupted. The log truncated it from the end of `file` when it was opened. */
export interface Repair {
  readonly file: string
  /**
   * The size of the truncated write in bytes, as far as it can be distinguished from older content of the file. That
   * write was never acknowledged.
   */
  readonly droppedBytes: number
}

/**
 * A write-ahead log that is encrypted on disk. One process has it open, and any number of callers can append
 * concurrently.
 *
 * After {@link SealedLog.close}, every method fails with `LOG_CLOSED`. A failed write or flush stops the log: waiting
 * appends are rejected, and later writes fail with `LOG_FAILED` until the log is opened again. The log keeps working
 * after a failure to write a snapshot's temporary file, and after a failure to save the keys that changed nothing.
 *
 * - An append is durable before it resolves. After a crash, the log has all of its entries or none.
 * - Opening truncates an interrupted last write, and reports it in `repair`. With other damage, opening fails and
 *   changes nothing.
 * - After `rotateDek` and `lock`, no file uses the old data key. `rewrap` keeps that key, so the old wrapper still
 *   opens all entries with an older copy of the key ring.
 * - For a Raft node, hard state, the replacement of conflicting entries, and snapshots from a leader are durable before
 *   their promise resolves. Committed entries, and those in a snapshot, cannot be replaced. All entries of one append
 *   have the same term.
 *
 * @example
 * ```ts
 * import { memoryLog } from 'leastwise/raftlog' // createLog and openLog give the same interface on a disk
 *
 * const text = new TextEncoder()
 * const log = memoryLog()
 * await log.saveState({ term: 1n, vote: 'node-2', commit: 0n })
 * await log.append([text.encode('a'), text.encode('b'), text.encode('c')], { term: 1n })
 *
 * // A new leader has another entry at index 2. It replaces that entry and all later ones.
 * await log.append([text.encode('B')], { term: 3n, at: 2n, state: { term: 3n, vote: null, commit: 1n } })
 * assert.deepEqual([await log.termAt(1n), await log.termAt(2n), await log.termAt(3n)], [1n, 3n, null])
 *
 * // The leader has compacted what this node would need, and sends a snapshot.
 * await log.installSnapshot({ index: 90n, term: 4n, data: text.encode('state at 90') })
 * assert.deepEqual([log.firstIndex, log.lastIndex], [91n, 90n])
 * await log.close()
 * ```
 */
export interface SealedLog extends AsyncDisposable {
  /** The index of the first entry that can be read, or `lastIndex + 1` if there is none. */
  readonly firstIndex: bigint
  /** The index of the last durable entry, or 0 in an empty log. */
  readonly lastIndex: bigint
  /** The term of the last durable entry, or 0 in an empty log. */
  readonly lastTerm: bigint
  /** The last durable Raft hard state (term, vote and commit index), or null if none was ever saved. */
  readonly state: HardState | null
  /** The index and term of the newest snapshot, or null if there is none. */
  readonly snapshotAt: Position | null
  // Only release 0.1 left such a rotation.
  /** True if the log has an unfinished rotation of the data key. {@link SealedLog.rotateDek} finishes it. */
  readonly rotating: boolean
  /**
   * True if the log is locked with public age recipients, which a new log refuses. An attacker who knows them
   * could have forged the whole log. It becomes false when you set a secret lock with {@link SealedLog.lock}.
   */
  readonly hasPublicLock?: boolean
  /** The interrupted write that was truncated when the log was opened, or null if there was none. */
  readonly repair: Repair | null
  /**
   * Appends the entries atomically, and resolves when they are durable. Appends are stored in the order of the calls.
   *
   * @throws RaftLogError `ENTRY_TOO_LARGE` if the entries hold more than 16 MiB together.
   * @throws RaftLogError `DISK_FULL` or `LOG_FAILED` if the write fails.
   */
  readonly append: (entries: readonly Uint8Array[], options?: AppendOptions) => Promise<Appended>
  /**
   * Reads durable entries in order. Each entry is authenticated before it is yielded.
   *
   * @throws RaftLogError `LOG_GAP` if `from` is lower than {@link SealedLog.firstIndex}, `RECORD_NOT_AUTHENTIC` or
   *   `RECORD_TRUNCATED` if the log is damaged.
   */
  readonly entries: (range?: EntryRange) => AsyncIterable<Entry>
  /**
   * Stores a Raft hard state, and resolves when it is durable. It shares one write with concurrent appends.
   *
   * @throws RangeError if `term` or `commit` decreases, if the vote of a term changes, or if `commit` is greater than
   *   the last index.
   */
  readonly saveState: (state: HardState) => Promise<void>
  /**
   * Drops all entries from the index `from` on, atomically, and resolves when that is durable. A log in files or in
   * memory has this method. A log that several processes share does not.
   *
   * @throws RangeError if one of these entries is committed or in a snapshot.
   */
  readonly truncate?: (from: bigint) => Promise<void>
  /**
   * Returns the durable entry at an index, or null if the index is after the last entry.
   *
   * @throws RaftLogError `LOG_GAP` if compaction has removed the entry, or a `RECORD_` code if the log is damaged.
   */
  readonly entry: (index: bigint) => Promise<Entry | null>
  /**
   * Returns the term of the entry at an index, or null if the index is after the last entry. Index 0 has the term 0. It
   * also works for the index of the newest snapshot and for `firstIndex - 1`, even if those entries are removed.
   *
   * @throws RaftLogError `LOG_GAP` if compaction has removed the entry, or a `RECORD_` code if the log is damaged.
   */
  readonly termAt: (index: bigint) => Promise<bigint | null>
  /**
   * Like {@link SealedLog.entries}, but yields all entries of one write as an array. That reads a long log in half the
   * time.
   */
  readonly batches: (range?: EntryRange) => AsyncIterable<readonly Entry[]>
  /**
   * Encrypts and stores a snapshot, and removes older snapshots once it is durable. The entries that it covers stay
   * until {@link SealedLog.compact}. It is stored with the term of its entry.
   */
  readonly saveSnapshot: (snapshot: Snapshot) => Promise<void>
  /**
   * Replaces all entries and the current snapshot with a snapshot from another node, such as the Raft leader. The log
   * continues after the snapshot's index. The change is atomic, and durable before the call resolves.
   *
   * `state` is stored together with the snapshot. Without it, the hard state is unchanged. Appends that are still
   * pending may be discarded.
   *
   * @throws RangeError if the snapshot's index is not after the current snapshot, or is lower than the commit index.
   *   Also for an invalid `state`, as in {@link SealedLog.saveState}.
   */
  readonly installSnapshot: (snapshot: Snapshot, options?: { readonly state?: HardState }) => Promise<void>
  /** Reads the newest snapshot into a new array. Returns null if there is none. */
  readonly loadSnapshot: () => Promise<Snapshot | null>
  /**
   * Removes the segment files that hold only entries up to the index `upTo`. So some of those entries may remain. The
   * newest snapshot must cover `upTo`.
   */
  readonly compact: (upTo: bigint) => Promise<void>
  /**
   * Replaces the data key (DEK), and removes all files that are encrypted with the old key. Entries that the new
   * snapshot does not cover, such as uncommitted Raft entries, are encrypted again. Appends wait during that step. All
   * calls that arrive during a rotation share one further rotation.
   *
   * @throws RaftLogError `LOG_BUSY` if another log or process has replaced the key ring; nothing is changed then.
   */
  readonly rotateDek: (options: RotationOptions) => Promise<void>
  /**
   * Encrypts the data key with another key wrapper, in one write of the key ring. If the log was not locked, this also
   * replaces the data key and encrypts all entries again; {@link SealedLog.lock} has less to encrypt. After a
   * rejection, the log may need either the old wrapper or the new one.
   *
   * @throws RaftLogError `KEEPER_PUBLIC` if `wrapper` is, or includes, a wrapper for public age recipients.
   */
  readonly rewrap: (wrapper: KeyWrapper) => Promise<void>
  /**
   * Locks the log, so that it opens only with `wrapper`. This also replaces the data key, because the old key may have
   * been on disk unencrypted. To change the wrapper, call `lock` again. To remove the lock, call
   * `rewrap(clearWrapper)`.
   *
   * **Store the new unlock key safely before you call this.** The new wrapper takes effect as soon as the key ring is
   * written, even if the process dies or the call rejects afterwards. So after a rejection, the log may need either the
   * old wrapper or the new one.
   *
   * @throws RaftLogError `KEEPER_PUBLIC` as {@link SealedLog.rewrap}.
   */
  readonly lock: (wrapper: KeyWrapper, options: RotationOptions) => Promise<void>
  /** Waits for pending appends, closes the files and releases the directory's lock. Further calls do nothing. */
  readonly close: () => Promise<void>
}

const APPEND_OPTIONS: Rules<AppendOptions> = {
  term: optional(BIGINT),
  at: optional(BIGINT),
  state: optional(OBJECT),
  signal: SIGNAL,
}
/** `to` may also be a number, such as `Infinity`. `toLastIndex` checks it. */
const ENTRY_RANGE: Rules<EntryRange> = { from: optional(BIGINT), to: ANYTHING, signal: SIGNAL }
const ROTATION_OPTIONS: Rules<RotationOptions> = { snapshot: FUNCTION, signal: SIGNAL }

export const readAppendOptions = (options: AppendOptions = {}): AppendOptions =>
  readOptions('log.append', options, APPEND_OPTIONS)

export const readInstallOptions = (options: Pick<AppendOptions, 'state'> = {}): Pick<AppendOptions, 'state'> =>
  readOptions('log.installSnapshot', options, { state: APPEND_OPTIONS.state })

export const readEntryRange = (range: EntryRange = {}): EntryRange => readOptions('log.entries', range, ENTRY_RANGE)

export const readRotationOptions = (call: string, options: RotationOptions): RotationOptions =>
  readOptions(call, copyArgument(options), ROTATION_OPTIONS)
