// The records in which a log stores an application's own state. In the names of their types, "host" is the application.

// Specification: records of own state
// - `host-recorded`: `event`; `version` if it is above 1
// - `host-kept`, in snapshots only: `state`; `version` if it is above 1; `exact` if `state` has lost a detail, such as
//   an object that is in two places. `state` is null if a journal's state is not plain data; `initialNames`, the
//   names of the fields of `initial`, if that is a plain object. A snapshot of release 0.16 or older lacks that list

import { MAX_ENTRY_BYTES } from '@leastwise/raftlog/entry.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { decodeUtf8 } from './large-text.ts'
import { encodeLargePlainData } from './plain-data.ts'
import { MAX_NESTING_DEPTH } from './state-encoder.ts'
import { copyOfState, decodeState, type EncodedState, encodeState, exactTextOf } from './state-text.ts'
import { parseTagged, stringifyTagged } from './tagged-json.ts'
import { measureTagged } from './tagged-pieces.ts'

/** A state as plain data. If that form loses a detail, `exact` has the text of `state-text.ts`, which loses nothing. */
interface StoredState {
  readonly state: unknown
  readonly exact?: string | undefined
  /** The names of the fields that `initial` had for the writer of this state. */
  readonly initialNames?: readonly string[] | undefined
}

/** One event, or a whole state. `version` is that of the decider which has written the record. */
export type AppStateRecord = { readonly version?: number } & (
  | { readonly type: 'host-recorded'; readonly event: unknown }
  | ({ readonly type: 'host-kept' } & StoredState)
)

/** The default version of a decider. Records of this version have no `version` field. */
export const FIRST_VERSION = 1

export const versionFieldOf = (version: number): { readonly version?: number } =>
  version === FIRST_VERSION ? {} : { version }

/** Plain data cannot encode `undefined` alone. But it is a valid event, and release 0.2 has stored it as a state. */
export const toText = (value: unknown): string => (value === undefined ? 'undefined' : stringifyTagged(value))
export const fromText = (text: string): unknown => (text === 'undefined' ? undefined : parseTagged(text))

const entryTooLargeError = (): Error =>
  new RaftLogError(
    'ENTRY_TOO_LARGE',
    `this would take more than ${MAX_ENTRY_BYTES} bytes in the log; split the change, so that each call takes at most ${MAX_ENTRY_BYTES} bytes`,
  )

/** Returns null if the events are too large for one entry. To encode or parse them might then exhaust the heap. */
function copyIfTheyFit(events: readonly unknown[]): readonly unknown[] | null {
  const copies: unknown[] = []
  let room = MAX_ENTRY_BYTES
  for (const event of events) {
    if (measureTagged(event, room) > room) return null
    const text = toText(event)
    // The first count is too low for characters that JSON escapes.
    room -= text.length
    if (room < 0) return null
    const copy = fromText(text)
    // `encodeState` refuses a nesting that is too deep. Each level takes two characters, so a short text is safe.
    if (text.length > 2 * MAX_NESTING_DEPTH) encodeState(copy)
    copies.push(copy)
  }
  return copies
}

/**
 * Returns the events of one call as each replay will see them. Getters and proxies are read only here.
 *
 * @throws TypeError for an event that cannot be stored; `ENTRY_TOO_LARGE`.
 */
export function copyEvents(call: string, events: readonly unknown[]): readonly unknown[] {
  let copies: readonly unknown[] | null
  try {
    copies = copyIfTheyFit(events)
  } catch (error) {
    const reason =
      error instanceof TypeError ? error.message : 'this event cannot be kept; give plain data without cycles'
    throw new TypeError(`${call}: ${reason}`, { cause: error })
  }
  if (copies === null) throw entryTooLargeError()
  return copies
}

/** An application's state at one moment. It replaces the events before it. */
export interface Checkpoint {
  /** The approximate size in a snapshot. */
  readonly bytes: number
  /** Null for a loaded checkpoint. To encode it would make each start several times slower. */
  readonly encoded: EncodedState | null
  readonly initialNames: readonly string[] | undefined
  readonly copy: () => unknown
  /** The result is only for a writer of a snapshot, and must not be changed. */
  readonly toStored: () => StoredState
}

export function checkpointOf(encoded: EncodedState, initialNames?: readonly string[]): Checkpoint {
  const copy = (): unknown => copyOfState(encoded)
  const toStored = (): StoredState => {
    const state = encoded.journalOnly === null ? copyOfState(encoded, { isReadOnly: true }) : null
    return encoded.isPlain ? { state } : { state, exact: exactTextOf(encoded) }
  }
  return { bytes: encoded.bytes, encoded, initialNames, copy, toStored }
}

const stateOf = ({ state, exact }: StoredState): unknown => (exact === undefined ? state : decodeState(exact))

/**
 * @param decodedFrom - The bytes from which `stored` was just decoded. The first copy is then its own state, so a start
 *   parses a large state only once.
 * @throws If `exact` is no encoded state, or `initialNames` is no list.
 */
export function loadCheckpoint(stored: StoredState, decodedFrom?: Uint8Array): Checkpoint {
  const { initialNames } = stored
  if (initialNames !== undefined && !Array.isArray(initialNames)) throw new TypeError('initialNames is no list')
  const unusedCopies = [stateOf(stored)]
  if (decodedFrom === undefined) unusedCopies.pop()
  const bytes = decodedFrom ?? encodeLargePlainData({ state: stored.state, exact: stored.exact })
  const toStored = (): StoredState => {
    const { state, exact } = parseTagged(decodeUtf8(bytes)) as StoredState
    return exact === undefined ? { state } : { state, exact }
  }
  const copy = (): unknown => unusedCopies.pop() ?? stateOf(toStored())
  return { bytes: bytes.length, encoded: null, initialNames, copy, toStored }
}
