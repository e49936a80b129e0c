// The rules that each implementation of the log checks before a write. They keep Raft safe: no gap, no replaced entry
// that is committed or in a snapshot, no lower term, and no second vote in one term.

import { checkStringOrNumber, isBytes } from '@leastwise/base'
import {
  MAX_ENTRY_BYTES,
  MAX_FRAME_ENTRIES,
  MAX_INDEX,
  MAX_SNAPSHOT_BYTES,
  type Position,
  type Snapshot,
} from '../entry.ts'
import { RaftLogError } from '../errors.ts'
import { isLogId } from '../format/file-header.ts'
import type { HardState } from '../format/hard-state.ts'

/** Checks that the entries of one append fit into a frame. */
export function checkEntries(entries: readonly Uint8Array[]): void {
  if (!Array.isArray(entries) || !entries.every(isBytes)) throw new TypeError('entries must be an array of Uint8Array')
  if (entries.length === 0 || entries.length > MAX_FRAME_ENTRIES)
    throw new RangeError(`an append takes 1 to ${MAX_FRAME_ENTRIES} entries, got ${entries.length}`)
  let totalBytes = 0
  for (const data of entries) totalBytes += data.length
  if (totalBytes > MAX_ENTRY_BYTES) {
    throw new RaftLogError(
      'ENTRY_TOO_LARGE',
      `entries hold ${totalBytes} bytes together; append at most ${MAX_ENTRY_BYTES} bytes in one call`,
    )
  }
}

export function checkTerm(term: bigint, previousTerm: bigint): void {
  if (typeof term !== 'bigint') throw new TypeError('term must be a bigint')
  if (term < 1n || term > MAX_INDEX || term < previousTerm)
    throw new RangeError('term must be at least 1 and never decrease')
}

export function checkSnapshot(snapshot: Snapshot, minIndex: bigint, lastIndex: bigint, lastTerm: bigint): void {
  if (!isBytes(snapshot.data)) throw new TypeError('snapshot data must be a Uint8Array')
  if (typeof snapshot.index !== 'bigint' || typeof snapshot.term !== 'bigint')
    throw new TypeError('snapshot index and term must be bigint')
  if (snapshot.index < 1n || snapshot.index < minIndex || snapshot.index > lastIndex)
    throw new RangeError(`snapshot index must be between ${minIndex} and ${lastIndex}`)
  if (snapshot.term < 1n || snapshot.term > lastTerm) throw new RangeError('snapshot term must match a term of the log')
  if (snapshot.data.length > MAX_SNAPSHOT_BYTES)
    throw new RangeError(`snapshot must have at most ${MAX_SNAPSHOT_BYTES} bytes, got ${snapshot.data.length}`)
}

/**
 * Gives a snapshot the term of its entry, where that is known. An application may pass the log's last term instead.
 * Raft would then take a committed entry for a conflicting one.
 */
export const withTrueTerm = ({ index, term, data }: Snapshot, termOfEntry: bigint | null | undefined): Snapshot => ({
  index,
  term: termOfEntry ?? term,
  data,
})

const higherOf = (left: bigint, right: bigint): bigint => (left > right ? left : right)

/** The indices that limit where an append may begin: after `snapshot` and `commit`, and at most at `last + 1`. */
export interface AppendBounds {
  /** The index of the newest snapshot, or 0 if there is none. */
  readonly snapshot: bigint
  /** The index of the last committed entry. */
  readonly commit: bigint
  readonly last: bigint
}

/**
 * Returns the last index whose entry can never be replaced. With a Raft hard state, that is the last index that is
 * committed or in a snapshot. Otherwise it is the last index of the log.
 */
export function settledIndex(last: Position, state: HardState | null, snapshot: Position | null): bigint {
  if (state === null) return last.index
  return higherOf(state.commit, snapshot?.index ?? 0n)
}

/** Checks that an append at index `at` leaves no gap, and replaces no entry that is committed or in a snapshot. */
export function checkAt(at: bigint, { snapshot, commit, last }: AppendBounds): void {
  if (typeof at !== 'bigint') throw new TypeError('at must be a bigint')
  const lastSettledIndex = higherOf(snapshot, commit)
  if (at <= lastSettledIndex || at > last + 1n)
    throw new RangeError(`an append must begin between ${lastSettledIndex + 1n} and ${last + 1n}`)
}

/** Checks that a truncation from the index `from` on drops no entry that is committed or in a snapshot. */
export function checkTruncation(from: bigint, { snapshot, commit }: Omit<AppendBounds, 'last'>): void {
  checkIndex(from)
  const lastSettledIndex = higherOf(snapshot, commit)
  if (from <= lastSettledIndex)
    throw new RangeError(
      `entries up to ${lastSettledIndex} are committed; truncate from ${lastSettledIndex + 1n} or later`,
    )
}

export function checkState(state: HardState, previousState: HardState | null, last: bigint): void {
  const { term, vote, commit } = state
  if (typeof term !== 'bigint' || typeof commit !== 'bigint') throw new TypeError('term and commit must be bigint')
  if (vote !== null) checkStringOrNumber('vote', vote)
  if (vote !== null && !isLogId(vote)) throw new RangeError('vote must be 1 to 64 visible ASCII characters, or null')
  if (term < (previousState?.term ?? 0n) || term > MAX_INDEX)
    throw new RangeError('term of the hard state must never decrease')
  if (commit < (previousState?.commit ?? 0n) || commit > last)
    throw new RangeError('commit must never decrease, or exceed the last index of the log')
  const hasVotedInTerm = term === previousState?.term && previousState.vote !== null
  if (hasVotedInTerm && vote !== previousState.vote) throw new RangeError('vote must not change within a term')
}

/** Checks that a snapshot from another node is newer than the local snapshot, and covers all committed entries. */
export function checkInstalled(snapshot: Snapshot, localSnapshotIndex: bigint, commit: bigint): void {
  checkSnapshot(snapshot, localSnapshotIndex + 1n, MAX_INDEX - 1n, MAX_INDEX)
  if (snapshot.index < commit) throw new RangeError('an installed snapshot must include all committed entries')
}

export function checkIndex(index: bigint): void {
  if (typeof index !== 'bigint') throw new TypeError('index must be a bigint')
}

/** Returns the last index of a read as a bigint. It may be given as a number, such as `Infinity`. */
export function toLastIndex(to: bigint | number): bigint {
  if (to === Infinity) return MAX_INDEX
  const index = Number.isSafeInteger(to) ? BigInt(to) : (to as bigint)
  checkIndex(index)
  return index
}

export function checkFrom(from: bigint, firstIndex: bigint): void {
  if (typeof from !== 'bigint') throw new TypeError('from must be a bigint')
  if (from < firstIndex)
    throw new RaftLogError(
      'LOG_GAP',
      'the requested entries are compacted away; load the snapshot first, and read from firstIndex on',
    )
}

export function checkCompaction(upTo: bigint, snapshotIndex: bigint): void {
  if (typeof upTo !== 'bigint') throw new TypeError('upTo must be a bigint')
  if (upTo > snapshotIndex)
    throw new RangeError('only what the newest snapshot covers can be compacted; call saveSnapshot first')
}

export const closedLog = (): RaftLogError => new RaftLogError('LOG_CLOSED', 'the log is closed; open it again')
