// What is stored of a host's own state: a checkpoint, which is the encoded state at one moment, and the events after
// it. A history is a linked list. Each `StateHistory` object is one position in it: it holds one event, and points to
// the position before. The oldest position is the empty history, or holds the checkpoint.
//
// There are two encodings. `plain-data.ts` is the usual one, and loses details such as shared references.
// `state-text.ts` is exact. A state is plain if the usual encoding loses nothing of it.
//
// A journal stores such a state, and so does a manager. A journal accepts some values that a manager refuses.
// `journalOnly` of a checkpoint is null unless the state has such a value.

import { parseTagged, stringifyTagged } from './plain-data.ts'
import { copyOfState, decodeState, type EncodedState, encodeState, MAX_NESTING_DEPTH } from './state-text.ts'

// Each row has a type of record, and its fields.

// The manual's table "records of own state":
// - `host-recorded`: `event`; `version` if it is above 1
// - `host-kept`, in snapshots only: `state`; `version` if it is above 1; `exact` if `state` has lost a detail, such as
//   an object that is in two places. `state` is null if a journal's state is not plain data

/** The default version of a decider. Records of this version have no `version` field. */
export const FIRST_VERSION = 1

/** A log record of one of the application's own states. */
export type AppStateRecord =
  | { readonly type: 'host-recorded'; readonly event: unknown; readonly version?: number }
  /**
   * A checkpoint of the state. This record occurs only in snapshots. If the plain encoding in `state` loses details,
   * `exact` holds the lossless encoding from `state-text.ts`.
   */
  | { readonly type: 'host-kept'; readonly state: unknown; readonly version?: number; readonly exact?: string }

/** The overhead of a record in a snapshot, in addition to its event or state. */
const RECORD_OVERHEAD_BYTES = 160

/** Histories of up to this many events are compared by their content. See {@link StateHistory.equals}. */
const MAX_COMPARED_EVENTS = 64

/** From this length of its text on, a stored plain state gets its exact encoding only when that is read. */
const LARGE_STATE_LENGTH = 64 * 1024

/** The text that stands for the event `undefined`, which plain data cannot encode. */
const NO_EVENT = 'undefined'

export const versionFieldOf = (version: number): { readonly version?: number } =>
  version === FIRST_VERSION ? {} : { version }

/**
 * Returns the record of a new event. The event is converted to the form in which every later replay will see it.
 * Getters and proxies are read only once, here.
 *
 * @throws TypeError for an event that cannot be stored.
 */
export function toEventRecord(call: string, event: unknown, version: number): AppStateRecord {
  try {
    // The event is wrapped in an object, because `undefined` alone cannot be encoded.
    const text = stringifyTagged({ event })
    const stored = (parseTagged(text) as { readonly event?: unknown }).event
    // `encodeState` is called only because it throws for too deep a nesting. Each level takes two characters, so a
    // shorter text cannot be too deep.
    if (text.length > 2 * MAX_NESTING_DEPTH) encodeState(stored)
    return { type: 'host-recorded', event: stored, ...versionFieldOf(version) }
  } catch (error) {
    const reason =
      error instanceof TypeError ? error.message : 'this event cannot be kept; give plain data without cycles'
    throw new TypeError(`${call}: ${reason}`, { cause: error })
  }
}

/** Whether a search stops at `position`. `next` is the following position, and is undefined at the newest one. */
type IsStart = (position: StateHistory, next: StateHistory | undefined) => boolean

/** A position in a history, and all later positions, oldest first. */
interface HistorySpan {
  readonly start: StateHistory
  readonly steps: readonly StateHistory[]
}

/**
 * The event history of one application state, up to one position in the log. A history consists of a checkpoint and the
 * events after that checkpoint. It hands out only copies, so application code cannot mutate it. Building a history
 * does not need the decider, so a manager without the decider loses no data.
 */
export class StateHistory {
  static readonly EMPTY: StateHistory = /* @__PURE__ */ new StateHistory(null, '', FIRST_VERSION)

  /** The version of the decider that has written the last event. */
  readonly version: number
  /** The number of records that this process has seen, up to the end of this history. */
  readonly length: number
  /** The last event in the encoding of `plain-data.ts`. It is empty for the empty history and a stored checkpoint. */
  readonly #eventText: string
  /**
   * All events so far. With this text, `equals` recognizes two objects for the same position. It is null if there are
   * too many events, or if the history begins with a stored checkpoint.
   */
  readonly #allEventsText: string | null
  #before: StateHistory | null
  #checkpoint: EncodedState | null = null
  #bytes: number
  /** The last result of `after` for an event, which `after` returns again for the same event. */
  #cachedNext: WeakRef<StateHistory> | null = null

  private constructor(before: StateHistory | null, eventText: string, version: number) {
    this.version = version
    this.length = before === null ? 0 : before.length + 1
    this.#eventText = eventText
    this.#before = before
    this.#bytes = before === null ? 0 : before.#bytes + Buffer.byteLength(eventText) + RECORD_OVERHEAD_BYTES

    const earlierEventsText = before === null ? '' : before.#allEventsText
    const isStoredCheckpoint = before !== null && eventText === ''
    const isComparable = earlierEventsText !== null && this.length <= MAX_COMPARED_EVENTS && !isStoredCheckpoint
    this.#allEventsText = isComparable ? `${earlierEventsText}\n${version} ${eventText}` : null
  }

  /** Returns a new copy of the last event. */
  copyOfEvent(): unknown {
    return this.#eventText === NO_EVENT ? undefined : parseTagged(this.#eventText)
  }

  /** The history before the last event. Null for the empty history, and at a checkpoint. */
  get before(): StateHistory | null {
    return this.#before
  }

  get checkpoint(): EncodedState | null {
    return this.#checkpoint
  }

  /** The approximate size of {@link records} in a snapshot. */
  get bytes(): number {
    return this.#bytes
  }

  /**
   * Returns the history with one more record appended. Appending the same event again returns the same object. So a
   * state that was computed before the event was written can be reused afterwards.
   *
   * The last two parameters only speed up the loading of a large checkpoint.
   *
   * @param isDecoded - Whether the record was just decoded from plain data, and no other code holds its state.
   * @param stateText - The text from which that state was decoded.
   */
  after(record: AppStateRecord, isDecoded = false, stateText?: string): StateHistory {
    const { version = FIRST_VERSION } = record
    if (record.type === 'host-kept') {
      const atCheckpoint = new StateHistory(this, '', version)
      atCheckpoint.fold(checkpointOf(record, isDecoded, stateText))
      return atCheckpoint
    }
    const eventText = record.event === undefined ? NO_EVENT : stringifyTagged(record.event)
    const cached = this.#cachedNext?.deref()
    if (cached !== undefined && cached.#eventText === eventText && cached.version === version) return cached
    const next = new StateHistory(this, eventText, version)
    // The empty history does not cache its successor, because all logs of a process share that object.
    if (this !== StateHistory.EMPTY) this.#cachedNext = new WeakRef(next)
    return next
  }

  /**
   * Whether both histories are known to lead to the same state. `replica.ts` then reuses a state that it has computed.
   *
   * Usually, equal histories are one object. But the empty history does not cache its successor, so the first events
   * of a state can exist as several objects. Short histories are therefore compared by their events too.
   */
  equals(other: StateHistory | undefined): boolean {
    if (this === other) return true
    const eventsText = this.#allEventsText
    return eventsText !== null && other?.length === this.length && other.#allEventsText === eventsText
  }

  /**
   * Replaces all events of this history with a checkpoint of the state that those events produce. The position changes
   * in place, so all later positions now begin at this checkpoint too, and the earlier events can be freed.
   */
  fold(checkpoint: EncodedState): void {
    this.#checkpoint = checkpoint
    this.#before = null
    this.#bytes = checkpoint.bytes + RECORD_OVERHEAD_BYTES
  }

  /** Searches backwards to the first position that `isStart` accepts, or else to the oldest one. */
  since(isStart: IsStart): HistorySpan {
    return searchBackwards(this, isStart)
  }

  /** Yields the smallest list of records that rebuilds this history. */
  *records(): Generator<AppStateRecord, void, void> {
    const { start, steps } = this.since(() => false)
    if (start.#checkpoint !== null) yield toCheckpointRecord(start.#checkpoint, start.version)
    for (const step of steps)
      yield { type: 'host-recorded', event: step.copyOfEvent(), ...versionFieldOf(step.version) }
  }
}

/** The loop of {@link StateHistory.since}. */
function searchBackwards(newest: StateHistory, isStart: IsStart): HistorySpan {
  const steps: StateHistory[] = []
  let position = newest
  while (position.before !== null && !isStart(position, steps.at(-1))) {
    steps.push(position)
    position = position.before
  }
  return { start: position, steps: steps.reverse() }
}

/** Returns the record that stores a checkpoint in a snapshot. */
function toCheckpointRecord(checkpoint: EncodedState, version: number): AppStateRecord {
  const exactField = checkpoint.isPlain ? {} : { exact: checkpoint.text }
  // A state that only a journal can store is kept in `exact` alone.
  const state = checkpoint.journalOnly === null ? copyOfState(checkpoint) : null
  return { type: 'host-kept', state, ...versionFieldOf(version), ...exactField }
}

/** Returns the checkpoint that a record of a snapshot holds. The parameters are those of {@link StateHistory.after}. */
function checkpointOf(
  { state, exact }: Extract<AppStateRecord, { type: 'host-kept' }>,
  isDecoded: boolean,
  stateText: string | undefined,
): EncodedState {
  if (exact !== undefined) return encodeStoredState(decodeState(exact))
  // The exact encoding of a large state is slow, so `lazyCheckpoint` puts it off. That needs a state that was just
  // decoded: only such a state is known to be plain, and can be handed out without a copy.
  if (!isDecoded || state === undefined) return encodeStoredState(state)
  const plainText = stateText ?? stringifyTagged(state)
  return plainText.length < LARGE_STATE_LENGTH ? encodeStoredState(state) : lazyCheckpoint(plainText, [state])
}

/** Encodes a state without the limit on nesting, because an earlier release may have stored a deeper one. */
const encodeStoredState = (state: unknown): EncodedState => encodeState(state, Infinity)

/**
 * Returns the checkpoint of a large plain state. It computes the exact encoding only when `text` is read.
 *
 * @param unusedCopies - Holds the state that was just decoded. The first `copy` takes it, and need not parse the text.
 */
function lazyCheckpoint(plainText: string, unusedCopies: unknown[]): EncodedState {
  let exactText: string | undefined
  return {
    get text() {
      exactText ??= encodeStoredState(parseTagged(plainText)).text
      return exactText
    },
    copy: () => unusedCopies.pop() ?? parseTagged(plainText),
    isPlain: true,
    flaw: null,
    journalOnly: null,
    bytes: Buffer.byteLength(plainText),
  }
}
