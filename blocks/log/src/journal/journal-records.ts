// Encodes and decodes the entries and snapshots of a journal.

import { MAX_ENTRY_BYTES } from '@leastwise/raftlog/entry.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { StateHistory } from '../app-state/history.ts'
import { decodeUtf8 } from '../app-state/large-text.ts'
import { checkEntrySize } from '../app-state/log-store.ts'
import { createListWriter, decodePlainData, encodeLargePlainData, splitPlainDataList } from '../app-state/plain-data.ts'
import { type AppStateRecord, FIRST_VERSION, loadCheckpoint } from '../app-state/records.ts'
import { parseTagged, stringifyTagged } from '../app-state/tagged-json.ts'

// Specification: records of a journal
// - manager: Each record also has the `name` of its state.
// - journal: An entry is the list of its events, and a snapshot is the state. If that needs a version, `exact`,
//   `initialNames`, or events in a snapshot, it is `#2` and then the list of records.

// The prefix of the second journal format. In the first format, an entry is a list of events, and a snapshot is the
// state. The second format is `#2` and a list of records, and is used for data that the first cannot hold. No JSON
// begins with `#`.
const JOURNAL_V2_PREFIX = '#2'

/** A longer list is decoded item by item. That is slower, but the heap need not hold all its events at once. */
const MAX_WHOLE_LIST_BYTES = 16 * 1024 * 1024

const hasV2Prefix = (bytes: Uint8Array): boolean =>
  bytes[0] === JOURNAL_V2_PREFIX.charCodeAt(0) && bytes[1] === JOURNAL_V2_PREFIX.charCodeAt(1)

function encodeV2Records(records: Iterable<AppStateRecord>, expectedBytes?: number): Uint8Array {
  const list = createListWriter(expectedBytes, JOURNAL_V2_PREFIX)
  for (const record of records) list.add(record)
  return list.end()
}

const unreadableJournalError = (): RaftLogError =>
  new RaftLogError(
    'JOURNAL_UNREADABLE',
    'the journal holds a record that this version does not know; use the version that wrote it',
  )

type Decode = (bytes: Uint8Array) => unknown

const decodeEntryData: Decode = (bytes) => decodePlainData(bytes, RaftLogError)

/** The storage has authenticated a snapshot. To encode it again, as the check of an entry does, would double a start. */
const decodeSnapshotData: Decode = (bytes) => {
  try {
    return parseTagged(decodeUtf8(bytes))
  } catch {
    // The error is not passed on, because it may quote the state.
    throw unreadableJournalError()
  }
}

function itemsOf(list: Uint8Array, decode: Decode): readonly unknown[] {
  const items = decode(list)
  if (!Array.isArray(items)) throw unreadableJournalError()
  return items as readonly unknown[]
}

function applyRecord(before: StateHistory, item: unknown, decodedFrom?: Uint8Array): StateHistory {
  const record = Object(item) as AppStateRecord
  const { version = FIRST_VERSION } = record
  if (!Number.isSafeInteger(version)) throw unreadableJournalError()
  try {
    if (record.type === 'host-kept') return before.afterCheckpoint(loadCheckpoint(record, decodedFrom), version)
    if ((record.type as unknown) === 'host-recorded') return before.after(record)
  } catch {
    // The error is not passed on, because it may quote the state.
  }
  throw unreadableJournalError()
}

function applyRecords(before: StateHistory, bytes: Uint8Array, decode: Decode): StateHistory {
  const list = bytes.subarray(JOURNAL_V2_PREFIX.length)
  let history = before
  if (list.length > MAX_WHOLE_LIST_BYTES) {
    for (const item of splitPlainDataList(list, RaftLogError)) history = applyRecord(history, decode(item), item)
    return history
  }
  const records = itemsOf(list, decode)
  const onlyItem = records.length === 1 ? list.subarray(1, -1) : undefined
  for (const record of records) history = applyRecord(history, record, onlyItem)
  return history
}

/** @throws `ENTRY_TOO_LARGE` */
export function encodeEntry(records: readonly AppStateRecord[]): Uint8Array {
  const events: unknown[] = []
  for (const record of records)
    if (record.type === 'host-recorded' && record.version === undefined) events.push(record.event)
  // The first format is used if each record is an event of the first version, because it is shorter.
  const entry = events.length === records.length ? Buffer.from(stringifyTagged(events)) : encodeV2Records(records)
  return checkEntrySize(entry, MAX_ENTRY_BYTES, RaftLogError)
}

export function applyEntry(before: StateHistory, entry: Uint8Array): StateHistory {
  if (hasV2Prefix(entry)) return applyRecords(before, entry, decodeEntryData)
  let history = before
  for (const event of itemsOf(entry, decodeEntryData)) history = history.after({ type: 'host-recorded', event })
  return history
}

export function encodeSnapshot(history: StateHistory): Uint8Array {
  // `bytes` is approximate, and a buffer that is too small would be copied.
  const expectedBytes = history.bytes * 1.25
  const { checkpoint, version } = history
  if (checkpoint === null || version !== FIRST_VERSION) return encodeV2Records(history.records(), expectedBytes)
  const { initialNames } = checkpoint
  const { state, exact } = checkpoint.toStored()
  if (exact === undefined && initialNames === undefined) return encodeLargePlainData(state, expectedBytes)
  return encodeV2Records([{ type: 'host-kept', state, exact, initialNames }], expectedBytes)
}

export function decodeSnapshot(snapshot: Uint8Array): StateHistory {
  if (hasV2Prefix(snapshot)) return applyRecords(StateHistory.EMPTY, snapshot, decodeSnapshotData)
  const state = decodeSnapshotData(snapshot)
  const recordBytes = Buffer.concat([Buffer.from('{"state":'), snapshot, Buffer.from('}')])
  return StateHistory.EMPTY.afterCheckpoint(loadCheckpoint({ state }, recordBytes), FIRST_VERSION)
}
