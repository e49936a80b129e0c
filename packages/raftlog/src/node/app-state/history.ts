// Keeps in memory what is needed to rebuild an application's own state: a checkpoint, which is the encoded state at one
// moment, and the events after it. Journals use this history, and so does the optional program in the folder `manager`.
//
// The log stores two types of records for it, in whose names "host" means the application:
// - `host-recorded` has one event.
// - `host-kept` has a checkpoint.
//
// A history is a linked list. Each `StateHistory` object is one position in it, and points to the position before:
//
//   empty history or checkpoint  <-  event  <-  event  <-  newest event
//
// A new event adds a position, and leaves the others as they are. Only `fold` changes a position: it puts a checkpoint
// there, and cuts off all earlier positions.

import { checkpointOf, checkpointOfDecoded, toCheckpointRecord } from './checkpoints.ts'
import { parseTagged, stringifyTagged } from './plain-data.ts'
import { type AppStateRecord, FIRST_VERSION, versionFieldOf } from './state-records.ts'
import type { EncodedState } from './state-text.ts'

export { type AppStateRecord, FIRST_VERSION, toEventRecord, versionFieldOf } from './state-records.ts'

/** The overhead of a record in a snapshot, in addition to its event or state. */
const RECORD_OVERHEAD_BYTES = 160

/** Histories of up to this many events are compared by their content. See {@link StateHistory.equals}. */
const MAX_COMPARED_EVENTS = 64

/** The text that stands for the event `undefined`, which plain data cannot encode. */
const UNDEFINED_EVENT_TEXT = 'undefined'

/** How the state at a position is found. `bytes` is the approximate size of the records that this needs. */
type Source =
  /** It is the application's initial state. */
  | { readonly kind: 'empty'; readonly bytes: number }
  /** It is decoded from a checkpoint. */
  | { readonly kind: 'checkpoint'; readonly bytes: number; readonly checkpoint: EncodedState }
  /** The position's event is applied to the state before it. */
  | { readonly kind: 'event'; readonly bytes: number; readonly before: StateHistory }

const checkpointSource = (checkpoint: EncodedState): Source => ({
  kind: 'checkpoint',
  bytes: checkpoint.bytes + RECORD_OVERHEAD_BYTES,
  checkpoint,
})

interface PositionFields {
  readonly source: Source
  readonly version: number
  readonly length: number
  readonly eventText: string
  readonly allEventsText: string | null
}

/** Whether a search stops at `position`. `next` is the following position, and is undefined at the newest one. */
type IsStart = (position: StateHistory, next: StateHistory | undefined) => boolean

/** The way from an earlier position to the newest one. */
interface HistorySpan {
  readonly start: StateHistory
  /** The positions after `start`, oldest first. Their events lead from the state at `start` to the newest state. */
  readonly steps: readonly StateHistory[]
}

/**
 * The history of one application state, up to one position in the log. It hands out only copies of its events, so the
 * application cannot change them. It never applies an event, so a process that lacks the application's code can still
 * keep the history, and write it to a snapshot.
 */
export class StateHistory {
  static readonly EMPTY: StateHistory = /* @__PURE__ */ new StateHistory({
    source: { kind: 'empty', bytes: 0 },
    version: FIRST_VERSION,
    length: 0,
    eventText: '',
    allEventsText: '',
  })

  /** The version of the application's decider (its functions `decide` and `evolve`) that wrote the last record. */
  readonly version: number
  /**
   * The number of records that were added to the empty history to reach this position. A loaded checkpoint counts as
   * one record, and `fold` does not change the number.
   */
  readonly length: number
  /** The event that has led to this position, encoded as plain data. It is empty if no event has. */
  readonly #eventText: string
  /** All events so far, for `equals`. It is null if there are too many, or if a stored checkpoint stands for some. */
  readonly #allEventsText: string | null
  #source: Source
  /** The position that was last added after this one. */
  #cachedNext: WeakRef<StateHistory> | null = null

  private constructor({ source, version, length, eventText, allEventsText }: PositionFields) {
    this.version = version
    this.length = length
    this.#eventText = eventText
    this.#allEventsText = allEventsText
    this.#source = source
  }

  /** The history before the last event. Null for the empty history, and at a checkpoint. */
  get before(): StateHistory | null {
    return this.#source.kind === 'event' ? this.#source.before : null
  }

  /** The checkpoint at this very position, or null. */
  get checkpoint(): EncodedState | null {
    return this.#source.kind === 'checkpoint' ? this.#source.checkpoint : null
  }

  /** The approximate size of {@link records} in a snapshot. */
  get bytes(): number {
    return this.#source.bytes
  }

  /** Returns a new copy of the last event. */
  copyOfEvent(): unknown {
    return this.#eventText === UNDEFINED_EVENT_TEXT ? undefined : parseTagged(this.#eventText)
  }

  /**
   * Returns the history with one more record.
   *
   * An event is usually added twice: when it is decided, and again when the log has stored it. The second call returns
   * the same object as the first, so the caller can reuse the state that it has computed for that object.
   *
   * The last two parameters only speed up the loading of a large checkpoint.
   *
   * @param isDecoded - Whether the record was just decoded from plain data, and no other code holds its state.
   * @param stateText - The text from which that state was decoded.
   */
  after(record: AppStateRecord, isDecoded = false, stateText?: string): StateHistory {
    const { version = FIRST_VERSION } = record
    if (record.type !== 'host-kept') return this.#afterEvent(record.event, version)
    const checkpoint = isDecoded ? checkpointOfDecoded(record, stateText) : checkpointOf(record)
    return this.#afterCheckpoint(checkpoint, version)
  }

  #afterCheckpoint(checkpoint: EncodedState, version: number): StateHistory {
    const source = checkpointSource(checkpoint)
    return new StateHistory({ source, version, length: this.length + 1, eventText: '', allEventsText: null })
  }

  #afterEvent(event: unknown, version: number): StateHistory {
    const eventText = event === undefined ? UNDEFINED_EVENT_TEXT : stringifyTagged(event)
    const cached = this.#cachedNext?.deref()
    if (cached !== undefined && cached.#eventText === eventText && cached.version === version) return cached

    const length = this.length + 1
    const bytes = this.bytes + Buffer.byteLength(eventText) + RECORD_OVERHEAD_BYTES
    const isComparable = this.#allEventsText !== null && length <= MAX_COMPARED_EVENTS
    const allEventsText = isComparable ? `${this.#allEventsText}\n${version} ${eventText}` : null
    const source: Source = { kind: 'event', bytes, before: this }
    const next = new StateHistory({ source, version, length, eventText, allEventsText })
    // All logs of a process share the empty history. With a cache, they would share later positions too, and a `fold`
    // in one log would change another. So the empty history caches nothing.
    if (this !== StateHistory.EMPTY) this.#cachedNext = new WeakRef(next)
    return next
  }

  /**
   * Whether both histories are known to lead to the same state. `replica.ts` then reuses a state that it has computed.
   *
   * Usually, equal histories are one object. But the empty history caches nothing, so the first events of a state can
   * exist as several objects. Short histories are therefore compared by their events too.
   */
  equals(other: StateHistory | undefined): boolean {
    if (this === other) return true
    const isComparable = other !== undefined && this.#allEventsText !== null
    return isComparable && other.length === this.length && other.#allEventsText === this.#allEventsText
  }

  /**
   * Replaces the events up to this position with a checkpoint of the state that they produce. All later positions point
   * to this object, so they now begin at the checkpoint too, and the earlier events can be freed.
   */
  fold(checkpoint: EncodedState): void {
    this.#source = checkpointSource(checkpoint)
  }

  /**
   * Walks back from this position until `isStart` accepts one, or until there is no earlier one. Returns the position
   * where it has stopped, and the steps that lead from there to this position.
   */
  since(isStart: IsStart): HistorySpan {
    return searchBackwards(this, isStart)
  }

  /** Yields the smallest list of records that rebuilds this history. */
  *records(): Generator<AppStateRecord, void, void> {
    const { start: oldest, steps } = this.since(() => false)
    if (oldest.checkpoint !== null) yield toCheckpointRecord(oldest.checkpoint, oldest.version)
    for (const step of steps)
      yield { type: 'host-recorded', event: step.copyOfEvent(), ...versionFieldOf(step.version) }
  }
}

function searchBackwards(newest: StateHistory, isStart: IsStart): HistorySpan {
  const steps: StateHistory[] = []
  let position = newest
  // `steps` is filled backwards. So its last item is the position just left, which follows `position` in the history.
  while (position.before !== null && !isStart(position, steps.at(-1))) {
    steps.push(position)
    position = position.before
  }
  return { start: position, steps: steps.reverse() }
}
