// Checks an update of a Raft library before any part of it is written. Whatever the library sends, the log gets no gap,
// no committed entry is replaced, and no term or vote is taken back.

import {
  ANYTHING,
  checkArray,
  checkBytes,
  checkString,
  checkWholeNumber,
  hideCredentials,
  type Rules,
  readOptions,
} from '@leastwise/base'
import { checkEntries, checkState, checkTerm } from '@leastwise/raftlog/contract/append-rules.ts'
import type {
  RaftEntry,
  RaftHardState,
  RaftSnapshot,
  RaftStorage,
  RaftUpdate,
} from '@leastwise/raftlog/contract/raft-storage-types.ts'
import { GROUP_COMMIT_BYTES, MAX_FRAME_ENTRIES } from '@leastwise/raftlog/entry.ts'
import type { HardState } from '@leastwise/raftlog/format/hard-state.ts'
import type { EntryCache } from './entry-cache.ts'

/** A {@link RaftUpdate} whose types are checked, and whose bytes are copied. */
export interface CopiedUpdate {
  readonly state: HardState | null
  readonly snapshot: RaftSnapshot | null
  readonly entries: readonly RaftEntry[]
}

const UPDATE_FIELDS: Rules<RaftUpdate> = { entries: ANYTHING, hardState: ANYTHING, snapshot: ANYTHING }

const ENTRY_FIELDS: readonly string[] = ['index', 'term', 'data']

/**
 * Copies an entry or a snapshot. Another field, such as a library's `type` or `confState`, would be lost, and is
 * refused.
 */
export function copyEntry(entry: RaftEntry): RaftEntry {
  const { index, term, data } = entry
  checkWholeNumber('index', index)
  checkWholeNumber('term', term)
  checkBytes('data', data)
  const unknownField = Object.keys(entry).find((name) => !ENTRY_FIELDS.includes(name))
  if (unknownField !== undefined)
    throw new TypeError(
      `the field ${JSON.stringify(hideCredentials(unknownField))} of an entry or snapshot is not stored; encode it in data`,
    )
  return { index, term, data: new Uint8Array(data) }
}

function toLogState({ term, vote, commit }: RaftHardState): HardState {
  checkWholeNumber('term', term)
  checkWholeNumber('commit', commit)
  if (vote !== null) checkString('vote', vote)
  return { term: BigInt(term), vote, commit: BigInt(commit) }
}

/**
 * Checks the types of an update, and copies it.
 *
 * @throws TypeError for a field of a wrong name or type.
 */
export function copyUpdate(update: RaftUpdate): CopiedUpdate {
  const { hardState = null, snapshot = null, entries = [] } = readOptions('storage.save', update, UPDATE_FIELDS)
  checkArray('entries', entries)
  return {
    state: hardState === null ? null : toLogState(hardState),
    snapshot: snapshot === null ? null : copyEntry(snapshot),
    entries: Array.from(entries, copyEntry),
  }
}

/** The log to which the entries of an update are added. */
interface LogBeforeEntries extends Pick<RaftStorage, 'lastIndex' | 'termAt'> {
  readonly commitIndex: number
}

/**
 * Whether stored entries follow the snapshot's last entry. Raft then keeps them, because the node may have acknowledged
 * them.
 */
export const isPrefixOfLog = (
  { index, term }: RaftSnapshot,
  storage: Pick<RaftStorage, 'lastIndex' | 'termAt'>,
): boolean => index < storage.lastIndex && storage.termAt(index) === term

/** A snapshot in the update is stored first. Unless it is a prefix of the log, it replaces all stored entries. */
function logBeforeEntries(storage: RaftStorage, snapshot: RaftSnapshot | null): LogBeforeEntries {
  const { lastIndex, termAt, hardState } = storage
  if (snapshot === null) return { commitIndex: hardState.commit, lastIndex, termAt }
  if (isPrefixOfLog(snapshot, storage)) return { commitIndex: snapshot.index, lastIndex, termAt }
  const termOfSnapshot = (index: number): number | null => (index === snapshot.index ? snapshot.term : null)
  return { commitIndex: snapshot.index, lastIndex: snapshot.index, termAt: termOfSnapshot }
}

/**
 * Validates a whole update. Returns the entries that have to be written: a library may send entries again that are
 * committed or stored already. Writing those again would drop all later entries.
 */
export function checkUpdate(
  { state, snapshot, entries }: CopiedUpdate,
  storage: RaftStorage,
  stored: { readonly state: HardState | null; readonly entries: EntryCache },
): readonly RaftEntry[] {
  const { commitIndex, lastIndex, termAt } = logBeforeEntries(storage, snapshot)
  const firstIndex = entries[0]?.index ?? lastIndex + 1
  const beginsInLog = firstIndex >= 1 && firstIndex <= lastIndex + 1
  const isConsecutive = entries.every(({ index }, offset) => index === firstIndex + offset)
  if (!beginsInLog || !isConsecutive)
    throw new RangeError(`entries must be consecutive, and begin between 1 and ${lastIndex + 1}`)

  for (const { index, term } of entries) {
    if (index > commitIndex) break
    // The term of a compacted entry is unknown.
    const committedTerm = termAt(index)
    if (committedTerm !== null && committedTerm !== term)
      throw new RangeError(`entries up to ${commitIndex} are committed, and cannot be replaced`)
  }

  const isStored = (entry: RaftEntry): boolean =>
    termAt(entry.index) === entry.term && !stored.entries.hasOtherData(entry)
  const firstNewEntry = entries.find((entry) => entry.index > commitIndex && !isStored(entry))
  const firstNewIndex = firstNewEntry?.index ?? firstIndex + entries.length
  const newEntries = entries.slice(firstNewIndex - firstIndex)
  let previousTerm = termAt(firstNewIndex - 1) ?? 0
  for (const { term, data } of newEntries) {
    checkTerm(BigInt(term), BigInt(previousTerm))
    checkEntries([data])
    previousTerm = term
  }

  const newLastIndex = newEntries.at(-1)?.index ?? lastIndex
  if (state !== null) checkState(state, stored.state, BigInt(newLastIndex))
  return newEntries
}

/** Splits entries into the groups that one append of the log takes: each has one term, and a bounded size. */
export function groupForAppends(entries: readonly RaftEntry[]): readonly (readonly [RaftEntry, ...RaftEntry[]])[] {
  const groups: [RaftEntry, ...RaftEntry[]][] = []
  let groupBytes = 0
  for (const entry of entries) {
    const group = groups.at(-1)
    groupBytes += entry.data.length
    const hasRoom = group !== undefined && group.length < MAX_FRAME_ENTRIES && groupBytes <= GROUP_COMMIT_BYTES
    if (hasRoom && group[0].term === entry.term) {
      group.push(entry)
    } else {
      groups.push([entry])
      groupBytes = entry.data.length
    }
  }
  return groups
}

/** Returns the option `state` for a write that ends at `lastIndex`. It must not commit an entry of a later write. */
export function stateUpTo(state: HardState | null, lastIndex: number): { readonly state?: HardState } {
  if (state === null) return {}
  if (state.commit <= lastIndex) return { state }
  return { state: { ...state, commit: BigInt(lastIndex) } }
}
