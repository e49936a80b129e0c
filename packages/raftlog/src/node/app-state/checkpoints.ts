// Converts between a checkpoint, which is an application's encoded state at one moment, and its record in a snapshot.
//
// A log stores its records as plain data (`plain-data.ts`). That encoding loses some details, such as an object that is
// in two places. The exact encoding (`state-text.ts`) loses nothing. So a record has one of three forms:
//
// | the state                                | `state`   | `exact`            |
// | loses nothing as plain data              | the state | absent             |
// | loses a detail as plain data             | the state | the exact encoding |
// | has a value that only a journal can keep | null      | the exact encoding |

import { parseTagged, stringifyTagged } from './plain-data.ts'
import { type CheckpointRecord, versionFieldOf } from './state-records.ts'
import { copyOfState, decodeState, type EncodedState, encodeState } from './state-text.ts'

/** A state is large if its plain text has at least this length. */
const LARGE_STATE_LENGTH = 64 * 1024

export function toCheckpointRecord(checkpoint: EncodedState, version: number): CheckpointRecord {
  const exactField = checkpoint.isPlain ? {} : { exact: checkpoint.text }
  const isOnlyForJournals = checkpoint.journalOnly !== null
  const state = isOnlyForJournals ? null : copyOfState(checkpoint)
  return { type: 'host-kept', state, ...versionFieldOf(version), ...exactField }
}

/** Encodes a state without the limit on nesting, because an earlier release may have stored a deeper one. */
const encodeStoredState = (state: unknown): EncodedState => encodeState(state, Infinity)

export function checkpointOf({ state, exact }: CheckpointRecord): EncodedState {
  return encodeStoredState(exact === undefined ? state : decodeState(exact))
}

/**
 * Like {@link checkpointOf}, but faster for a large state. The record must just have been decoded from plain data, and
 * no other code may hold its state. That state then has no detail to lose, and can be handed out without a copy.
 *
 * @param stateText - The text from which the state was decoded, if the caller has it.
 */
export function checkpointOfDecoded(record: CheckpointRecord, stateText: string | undefined): EncodedState {
  const { state, exact } = record
  if (exact !== undefined || state === undefined) return checkpointOf(record)
  const plainText = stateText ?? stringifyTagged(state)
  return plainText.length < LARGE_STATE_LENGTH ? checkpointOf(record) : lazyCheckpoint(plainText, state)
}

/** The exact encoding of a large state is slow. So this checkpoint computes it only when `text` is read. */
function lazyCheckpoint(plainText: string, decodedState: unknown): EncodedState {
  let exactText: string | undefined
  /** The first call of `copy` takes this object, and so need not parse the text. */
  let unusedState = decodedState
  return {
    get text() {
      exactText ??= encodeStoredState(parseTagged(plainText)).text
      return exactText
    },
    copy: () => {
      const state = unusedState ?? parseTagged(plainText)
      unusedState = undefined
      return state
    },
    isPlain: true,
    flaw: null,
    journalOnly: null,
    bytes: Buffer.byteLength(plainText),
  }
}
