// What is stored of a host's own state: a checkpoint, which is the encoded state at one moment, and the events after
// it.
//
// There are two encodings. `plain-data.ts` is the usual one, and loses details such as shared references.
// `state-text.ts` is exact. A state is plain if the usual encoding loses nothing of it.

import { parseTagged, stringifyTagged } from './plain-data.ts'
import { copyOfState, decodeState, type EncodedState, encodeState, MAX_NESTING_DEPTH } from './state-text.ts'

// The description of the log format takes this table from here. Each row has a type of record, and its fields.

// Table (records of own state):
// - `host-recorded` | `event`; `version` if it is above 1
// - `host-kept`, in snapshots only | `state`; `version` if it is above 1; `exact` if `state` has lost a detail, such as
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

/**
 * Returns the checkpoint of a stored state. A large plain state gets its exact encoding only if that is needed.
 * `isDecoded` and `text` come from {@link StateHistory.after}. `Infinity` lifts the limit on nesting, because an
 * earlier release may have stored a deeper state.
 */
function checkpointOf(
  { state, exact }: Extract<AppStateRecord, { type: 'host-kept' }>,
  isDecoded: boolean,
  text: string | undefined,
): EncodedState {
  if (exact !== undefined) return encodeState(decodeState(exact), Infinity)
  // Only a state that was just decoded is known to be plain, and to have no other user.
  const json = isDecoded && state !== undefined ? (text ?? stringifyTagged(state)) : ''
  if (json.length < LARGE_STATE_LENGTH) return encodeState(state, Infinity)
  return lazyCheckpoint(json, [state])
}

/** `unusedCopies` holds the state that was just decoded. The first `copy` takes it, and need not parse the text. */
function lazyCheckpoint(json: string, unusedCopies: unknown[]): EncodedState {
  let text: string | undefined
  return {
    get text() {
      return (text ??= encodeState(parseTagged(json), Infinity).text)
    },
    copy: () => unusedCopies.pop() ?? parseTagged(json),
    isPlain: true,
    flaw: null,
    journalOnly: null,
    bytes: Buffer.byteLength(json),
  }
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
  readonly #event: string
  /** All events since the empty history; null if there are too many, or if the history begins with a checkpoint. */
  readonly #content: string | null
  #before: StateHistory | null
  #checkpoint: EncodedState | null = null
  #bytes: number
  /** The last result of `after` for an event, which `after` returns again for the same event. */
  #next: WeakRef<StateHistory> | null = null

  private constructor(before: StateHistory | null, event: string, version: number) {
    this.version = version
    this.length = before === null ? 0 : before.length + 1
    this.#event = event
    const earlier = before === null ? '' : before.#content
    const isComparable = earlier !== null && this.length <= MAX_COMPARED_EVENTS && (before === null || event !== '')
    this.#content = isComparable ? `${earlier}\n${version} ${event}` : null
    this.#before = before
    this.#bytes = before === null ? 0 : before.#bytes + Buffer.byteLength(event) + RECORD_OVERHEAD_BYTES
  }

  /** Returns a new copy of the last event. */
  copyOfEvent(): unknown {
    return this.#event === NO_EVENT ? undefined : parseTagged(this.#event)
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
   * @param isDecoded - Whether the record was just decoded from plain data, so that its state may become the live state.
   * @param stateText - The text from which that state was decoded.
   */
  after(record: AppStateRecord, isDecoded = false, stateText?: string): StateHistory {
    const { version = FIRST_VERSION } = record
    if (record.type === 'host-kept') {
      const kept = new StateHistory(this, '', version)
      kept.fold(checkpointOf(record, isDecoded, stateText))
      return kept
    }
    const text = record.event === undefined ? NO_EVENT : stringifyTagged(record.event)
    const known = this.#next?.deref()
    if (known !== undefined && known.#event === text && known.version === version) return known
    const next = new StateHistory(this, text, version)
    // The empty history does not cache its successor, because all logs of a process share that object.
    if (this !== StateHistory.EMPTY) this.#next = new WeakRef(next)
    return next
  }

  /**
   * Whether both histories lead to the same state. The empty history does not cache its successor, so the first events
   * of a state can exist as several objects.
   */
  equals(other: StateHistory | undefined): boolean {
    return (
      this === other || (this.#content !== null && other?.length === this.length && other.#content === this.#content)
    )
  }

  /** Replaces all events of this history with a checkpoint of the state that those events produce. */
  fold(checkpoint: EncodedState): void {
    this.#checkpoint = checkpoint
    this.#before = null
    this.#bytes = checkpoint.bytes + RECORD_OVERHEAD_BYTES
  }

  /**
   * Searches backwards from this position in the event history. The search stops at a position that `isStart` accepts
   * or that has a checkpoint. Returns that position as `start`, and all later positions as `steps`, oldest first.
   * `isStart` also gets the following position, which is undefined at the newest one.
   */
  since(isStart: (at: StateHistory, next: StateHistory | undefined) => boolean): {
    start: StateHistory
    steps: readonly StateHistory[]
  } {
    const steps: StateHistory[] = []
    const back = (from: StateHistory): StateHistory => {
      let at = from
      for (; at.#before !== null && !isStart(at, steps.at(-1)); at = at.#before) steps.push(at)
      return at
    }
    return { start: back(this), steps: steps.reverse() }
  }

  /** Yields the smallest list of records that rebuilds this history. */
  *records(): Generator<AppStateRecord, void, void> {
    const { start, steps } = this.since(() => false)
    if (start.#checkpoint !== null) {
      const kept = start.#checkpoint
      const more = { ...versionFieldOf(start.version), ...(kept.isPlain ? {} : { exact: kept.text }) }
      // A state that only a journal can store is kept in `exact` alone.
      yield { type: 'host-kept', state: kept.journalOnly === null ? copyOfState(kept) : null, ...more }
    }
    for (const step of steps)
      yield { type: 'host-recorded', event: step.copyOfEvent(), ...versionFieldOf(step.version) }
  }
}
