// Keeps what is needed to rebuild an application's own state: a checkpoint, and the events after it. Journals use this
// history, and so does the manager.
//
// A history is a linked list. Each `StateHistory` object is one position in it, and points to the position before:
//
//   empty history or checkpoint  <-  event  <-  event  <-  newest event
//
// Only `fold` changes a position: it puts a checkpoint there, and cuts off all earlier positions.

import {
  type AppStateRecord,
  type Checkpoint,
  FIRST_VERSION,
  fromText,
  loadCheckpoint,
  toText,
  versionFieldOf,
} from './records.ts'

/** The overhead of a record in a snapshot, in addition to its event or state. */
const RECORD_OVERHEAD_BYTES = 160

/** Histories of up to this many events are compared by their content. See {@link StateHistory.equals}. */
const MAX_COMPARED_EVENTS = 64
/** No event is compared after events of this length, because their text would stay in the heap. */
const MAX_COMPARED_LENGTH = 1024 * 1024

/**
 * The history of one state, up to one position in the log. It hands out only copies, and never applies an event. So a
 * process that lacks the application's code can still keep the history, and write it to a snapshot.
 */
export class StateHistory {
  static readonly EMPTY: StateHistory = /* @__PURE__ */ new StateHistory(FIRST_VERSION, 0)

  /** The version of the decider that wrote the last record. */
  readonly version: number
  /** The number of records since the empty history. A loaded checkpoint counts as one, and `fold` changes nothing. */
  readonly length: number
  /** The position before the last event. Null for the empty history, and at a checkpoint. */
  before: StateHistory | null = null
  /** The checkpoint at this very position. */
  checkpoint: Checkpoint | null = null
  /** The size of the checkpoint on which this position builds; 0 without one. */
  checkpointBytes = 0
  /** The approximate size of {@link records} in a snapshot. */
  bytes = 0
  #eventText = ''
  /** All events so far, for `equals`. It is null if there are too many, or if a loaded checkpoint stands for some. */
  #allEventsText: string | null = ''
  #lastAdded: WeakRef<StateHistory> | null = null

  private constructor(version: number, length: number) {
    this.version = version
    this.length = length
  }

  copyOfEvent(): unknown {
    return fromText(this.#eventText)
  }

  /**
   * Returns the history with one more record.
   *
   * An event is usually added twice: when it is decided, and when the log takes it. Both calls return the same object,
   * so the state that was computed for the first also serves the second.
   */
  after(record: AppStateRecord): StateHistory {
    const { version = FIRST_VERSION } = record
    if (record.type === 'host-kept') return this.afterCheckpoint(loadCheckpoint(record), version)

    const eventText = toText(record.event)
    const known = this.#lastAdded?.deref()
    if (known !== undefined && known.#eventText === eventText && known.version === version) return known

    const next = new StateHistory(version, this.length + 1)
    next.before = this
    next.checkpointBytes = this.checkpointBytes
    next.bytes = this.bytes + Buffer.byteLength(eventText) + RECORD_OVERHEAD_BYTES
    next.#eventText = eventText
    const earlierLength = this.#allEventsText?.length ?? Number.POSITIVE_INFINITY
    const isComparable = earlierLength <= MAX_COMPARED_LENGTH && next.length <= MAX_COMPARED_EVENTS
    next.#allEventsText = isComparable ? `${this.#allEventsText}\n${version} ${eventText}` : null
    // All logs of a process share the empty history. If they shared the next position, a `fold` would change them all.
    if (this !== StateHistory.EMPTY) this.#lastAdded = new WeakRef(next)
    return next
  }

  afterCheckpoint(checkpoint: Checkpoint, version: number): StateHistory {
    const next = new StateHistory(version, this.length + 1)
    next.#allEventsText = null
    next.fold(checkpoint)
    return next
  }

  /**
   * Whether both histories are known to lead to the same state. Equal histories are usually one object. But the empty
   * history remembers no next position, so the first events can exist as several objects.
   */
  equals(other: StateHistory | null): boolean {
    return (
      this === other || (other !== null && this.#allEventsText !== null && this.#allEventsText === other.#allEventsText)
    )
  }

  /** Replaces the events up to this position by a checkpoint of their state, so that they can be freed. */
  fold(checkpoint: Checkpoint): void {
    this.before = null
    this.checkpoint = checkpoint
    this.checkpointBytes = checkpoint.bytes
    this.bytes = checkpoint.bytes + RECORD_OVERHEAD_BYTES
  }

  /**
   * Walks back until `isStart` accepts a position, or to the oldest one. Returns that position, and the later ones,
   * oldest first. `next` is the position that follows the tested one.
   */
  since(isStart: (position: StateHistory, next: StateHistory | undefined) => boolean): {
    readonly start: StateHistory
    readonly steps: readonly StateHistory[]
  } {
    const steps: StateHistory[] = []
    // oxlint-disable-next-line typescript/no-this-alias -- the walk begins at this position
    let start: StateHistory = this
    while (start.before !== null && !isStart(start, steps.at(-1))) {
      steps.push(start)
      start = start.before
    }
    return { start, steps: steps.reverse() }
  }

  /** Yields the smallest list of records that rebuilds this history. */
  *records(): Generator<AppStateRecord, void, void> {
    const { start, steps } = this.since(() => false)
    if (start.checkpoint !== null) {
      const { state, ...exactField } = start.checkpoint.toStored()
      const { initialNames } = start.checkpoint
      const namesField = initialNames === undefined ? {} : { initialNames }
      yield { type: 'host-kept', state, ...versionFieldOf(start.version), ...exactField, ...namesField }
    }
    for (const step of steps)
      yield { type: 'host-recorded', event: step.copyOfEvent(), ...versionFieldOf(step.version) }
  }
}
