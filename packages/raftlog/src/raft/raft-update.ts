import {
  checkArray,
  checkBytes,
  checkOptions,
  checkString,
  checkWholeNumber,
  hideCredentials,
  OPTION_TYPES,
} from '@leastwise/base'
import { checkEntries, checkState, checkTerm } from '../contract/append-rules.ts'
import { GROUP_COMMIT_BYTES, MAX_FRAME_ENTRIES } from '../entry.ts'
import type { HardState } from '../format/hard-state.ts'
import type { RaftEntry, RaftHardState, RaftSnapshot, RaftStorage, RaftUpdate } from './raft-storage-types.ts'

/** A {@link RaftUpdate} whose types are checked, and whose bytes are copied. */
export interface OwnUpdate {
  readonly state: HardState | null
  readonly snapshot: RaftSnapshot | null
  readonly entries: readonly RaftEntry[]
}

const UPDATE_FIELDS = { entries: 'anything?', hardState: 'anything?', snapshot: 'anything?' } as const

const ENTRY_FIELDS: readonly string[] = ['index', 'term', 'data']

/** Copies an entry or a snapshot. Another field, such as a library's `type` or `confState`, would be lost, and is refused. */
export function copyEntry(entry: RaftEntry): RaftEntry {
  const { index, term, data } = entry
  checkWholeNumber('index', index)
  checkWholeNumber('term', term)
  checkBytes('data', data)
  const other = Object.keys(entry).find((name) => !ENTRY_FIELDS.includes(name))
  if (other !== undefined)
    throw new TypeError(
      `the field ${JSON.stringify(hideCredentials(other))} of an entry or snapshot is not stored; encode it in data`,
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
export function copyUpdate(update: RaftUpdate): OwnUpdate {
  const {
    hardState = null,
    snapshot = null,
    entries = [],
  } = checkOptions('storage.save', update, UPDATE_FIELDS, OPTION_TYPES)
  checkArray('entries', entries)
  return {
    state: hardState === null ? null : toLogState(hardState),
    snapshot: snapshot === null ? null : copyEntry(snapshot),
    entries: Array.from(entries, copyEntry),
  }
}

/**
 * Validates a whole update before any part of it is written. Returns the entries that have to be written: a library may
 * send entries again that are committed already.
 */
export function checkUpdate(
  { state, snapshot, entries }: OwnUpdate,
  storage: RaftStorage,
  before: HardState | null,
): readonly RaftEntry[] {
  const settled = snapshot?.index ?? storage.hardState.commit
  const last = snapshot?.index ?? storage.lastIndex
  const termAt = (index: number): number | null =>
    snapshot === null ? storage.termAt(index) : index === snapshot.index ? snapshot.term : null
  const first = entries[0]?.index ?? last + 1
  if (first < 1 || first > last + 1 || entries.some(({ index }, at) => index !== first + at))
    throw new RangeError(`entries must be consecutive, and begin between 1 and ${last + 1}`)
  if (entries.some(({ index, term }) => index <= settled && (termAt(index) ?? term) !== term))
    throw new RangeError(`entries up to ${settled} are committed, and cannot be replaced`)
  const fresh = entries.filter(({ index }) => index > settled)
  let termBefore = termAt(Math.max(first - 1, settled)) ?? 0
  for (const { term, data } of fresh) {
    checkTerm(BigInt(term), BigInt(termBefore))
    checkEntries([data])
    termBefore = term
  }
  if (state !== null) checkState(state, before, BigInt(fresh.at(-1)?.index ?? last))
  return fresh
}

/** Splits entries into the groups that one append of the log takes: each has one term, and a bounded size. */
export function groupForAppends(entries: readonly RaftEntry[]): readonly (readonly [RaftEntry, ...RaftEntry[]])[] {
  const groups: [RaftEntry, ...RaftEntry[]][] = []
  let bytes = 0
  for (const entry of entries) {
    const group = groups.at(-1)
    bytes += entry.data.length
    if (group?.[0].term === entry.term && group.length < MAX_FRAME_ENTRIES && bytes <= GROUP_COMMIT_BYTES)
      group.push(entry)
    else {
      groups.push([entry])
      bytes = entry.data.length
    }
  }
  return groups
}

/** Returns the option `state` for a write that ends at the index `last`. The commit index is limited to `last`. */
export const stateUpTo = (state: HardState | null, last: number): { readonly state?: HardState } =>
  state === null ? {} : { state: state.commit > last ? { ...state, commit: BigInt(last) } : state }
