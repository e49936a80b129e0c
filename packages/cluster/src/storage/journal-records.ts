import { ClusterError } from '../errors.ts'
import { FIRST_VERSION, History, type OwnRecord } from './own-state/history.ts'
import { decodePlain, encodePlain, readList, writeList } from './plain-data.ts'

// Table (records of a journal):
// - manager | Each record also has the `name` of its state.
// - journal | An entry is the list of its events, and a snapshot is the state. If that needs a version, `exact`, or
//   events in a snapshot, it is `#2` and then the list of records. Release 0.2 refuses that form with
//   `JOURNAL_UNREADABLE`.

// The prefix of the second journal format. In the first format, an entry is a list of events, and a snapshot is the
// state. The second format is `#2` and a list of records, and is used for data that the first cannot hold. No JSON
// begins with `#`.
const SECOND_FORM = Buffer.from('#2')

const isSecondForm = (bytes: Uint8Array): boolean => SECOND_FORM.equals(bytes.subarray(0, SECOND_FORM.length))

function inSecondForm(records: Iterable<OwnRecord>): Uint8Array {
  const list = writeList()
  for (const record of records) list.add(record)
  return Buffer.concat([SECOND_FORM, list.end()])
}

const unreadable = (): ClusterError =>
  new ClusterError(
    'JOURNAL_UNREADABLE',
    'the journal holds a record that this version does not know; use the version that wrote it',
  )

function afterRecords(before: History, bytes: Uint8Array): History {
  let history = before
  for (const record of readList(bytes.subarray(SECOND_FORM.length))) {
    const { type } = Object(record) as { readonly type?: unknown }
    if (type !== 'host-recorded' && type !== 'host-kept') throw unreadable()
    history = history.after(record as OwnRecord)
  }
  return history
}

export function encodeEntry(records: readonly OwnRecord[]): Uint8Array {
  const events = records.flatMap((record) =>
    record.type === 'host-recorded' && record.version === undefined ? [record.event] : [],
  )
  return events.length === records.length ? encodePlain(events) : inSecondForm(records)
}

export function applyEntry(before: History, entry: Uint8Array): History {
  if (isSecondForm(entry)) return afterRecords(before, entry)
  return [...readList(entry)].reduce<History>(
    (history, event) => history.after({ type: 'host-recorded', event }),
    before,
  )
}

export function encodeSnapshot(history: History): Uint8Array {
  const records = [...history.records()]
  const [first] = records
  const fitsFirstForm = history.version === FIRST_VERSION && history.checkpoint?.isPlain === true
  return fitsFirstForm && first?.type === 'host-kept' ? encodePlain(first.state) : inSecondForm(records)
}

export function inSnapshot(snapshot: Uint8Array): History {
  if (isSecondForm(snapshot)) return afterRecords(History.EMPTY, snapshot)
  return History.EMPTY.after({ type: 'host-kept', state: decodePlain(snapshot) })
}
