// The records in which a log stores an application's own state: one for each event, and in a snapshot one for the whole
// state. In the names of their types, "host" is the application.

import { parseTagged, stringifyTagged } from './plain-data.ts'
import { encodeState, MAX_NESTING_DEPTH } from './state-text.ts'

// Each row has a type of record, and its fields.

// Specification: records of own state
// - `host-recorded`: `event`; `version` if it is above 1
// - `host-kept`, in snapshots only: `state`; `version` if it is above 1; `exact` if `state` has lost a detail, such as
//   an object that is in two places. `state` is null if a journal's state is not plain data

/** The record of one event. `version` is that of the application's decider, which has written it. */
interface EventRecord {
  readonly type: 'host-recorded'
  readonly event: unknown
  readonly version?: number
}

/** The record of a whole state. `checkpoints.ts` explains `state` and `exact`. */
export interface CheckpointRecord {
  readonly type: 'host-kept'
  readonly state: unknown
  readonly version?: number
  readonly exact?: string
}

/** A log record of one of the application's own states. */
export type AppStateRecord = EventRecord | CheckpointRecord

/** The default version of a decider. Records of this version have no `version` field. */
export const FIRST_VERSION = 1

export const versionFieldOf = (version: number): { readonly version?: number } =>
  version === FIRST_VERSION ? {} : { version }

/**
 * Returns the event as each later replay will see it. Getters and proxies are read only once, here.
 *
 * @throws For an event that cannot be stored.
 */
function copyAsStored(event: unknown): unknown {
  // The event is wrapped in an object, because `undefined` alone cannot be encoded.
  const text = stringifyTagged({ event })
  const storedEvent = (parseTagged(text) as { readonly event?: unknown }).event
  // Each level of nesting takes two characters, so a short text needs no check.
  const mayBeTooDeep = text.length > 2 * MAX_NESTING_DEPTH
  // `encodeState` throws if the nesting is too deep. Its result is not needed.
  if (mayBeTooDeep) encodeState(storedEvent)
  return storedEvent
}

/**
 * Returns the record of a new event.
 *
 * @param call - The name of the public call, for the error.
 * @throws TypeError for an event that cannot be stored.
 */
export function toEventRecord(call: string, event: unknown, version: number): AppStateRecord {
  try {
    return { type: 'host-recorded', event: copyAsStored(event), ...versionFieldOf(version) }
  } catch (error) {
    const reason =
      error instanceof TypeError ? error.message : 'this event cannot be kept; give plain data without cycles'
    throw new TypeError(`${call}: ${reason}`, { cause: error })
  }
}
