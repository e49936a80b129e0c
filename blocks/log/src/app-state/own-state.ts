// Computes an application's own state from its stored history, for a journal or a manager. The application's `evolve`
// may be slow, may throw, or may change its argument, and none of that may damage what is stored.
//
// A flaw is the reason why a state cannot become a checkpoint. The room is the number of bytes that a history may take
// in a snapshot.

import { asError } from '@leastwise/base'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import { CheckpointSchedule } from './checkpoint-schedule.ts'
import { warnOfDecider } from './decider-warnings.ts'
import { HeapUse } from './heap-use.ts'
import { StateHistory } from './history.ts'
import { MutationGuard } from './mutation-guard.ts'
import { type AppStateRecord, checkpointOf, versionFieldOf } from './records.ts'
import { StateReplica, type StateReplicaContext } from './replica.ts'
import { createLossSearch, mayBeConstant } from './shared-objects.ts'
import { copyOfState, type EncodedState, encodeState, hasEncoding, MAX_SMALL_STATE_BYTES } from './state-text.ts'

/**
 * The limit for the total size of all application states. A snapshot can hold 1 GiB. Secrets and tasks use up to 640
 * MiB of a snapshot, and the cluster's membership data uses the rest.
 */
// Limit: all states of a host in a manager, or the state of a journal.
// Allowed: `MAX_STATE_BYTES`, or less with a small heap. A start or snapshot stalls the event loop, about 0.7 seconds for 100,000 entries.
// Beyond it: `STATE_TOO_LARGE`.
export const MAX_STATE_BYTES: number = 256 * 1024 * 1024

/** How many small states that are no checkpoints stay encoded, for the commits in progress. */
const MAX_ENCODINGS = 1024

/** Stored events may take this share of the heap's room before they are folded. */
const MAX_SHARE_OF_EVENTS = 1 / 8

const MUTATION_WARNING =
  'code other than evolve has changed a live state. This change was undone, but in a state above 4 KiB it can be stored; copy the data before you sort or change it. Until a restart, each use now checks the whole state, which is slow for a large one'

const sizeFlaw = (room: number): string => `more than ${room} bytes cannot be kept; remove data from it`

/** Options of {@link AppState}. */
export interface AppStateOptions extends Omit<StateReplicaContext, 'encodings'> {
  /** Whether checkpoints may hold the values that only a journal can store. */
  readonly isJournal?: boolean
  /** Whether the history is kept in a store, whose reader needs more heap. */
  readonly isInStore?: boolean
  /** Called the first time that a checkpoint cannot be stored. The events are kept instead. */
  readonly onNotKept?: () => void
}

/** The records of new events, the history with them, and the live state before and after them. */
interface Accepted {
  readonly records: readonly AppStateRecord[]
  readonly after: StateHistory
  readonly former: unknown
  readonly value: unknown
}

/**
 * There is one live state. `evolve` runs on it once for each new event, readers get it, and checkpoints are made from
 * it. A checkpoint reproduces the state exactly, so the timing of checkpoints never changes a result.
 */
export class AppState {
  readonly #context: AppStateOptions & StateReplicaContext
  readonly #live: StateReplica
  readonly #guard = new MutationGuard()
  readonly #schedule: CheckpointSchedule
  readonly #heap: HeapUse
  readonly #warnOfLosses: (state: unknown, bytes: number) => void
  #lastEncoded: EncodedState
  #hasWarnedOfFlaw = false
  /** The size of the history after the last attempt of `foldIfHeapIsShort`. */
  #bytesAtEarlyFold = 0
  /** The kind of event for which `evolve` may be running now. */
  evolving: 'new event' | 'stored event' | null = null

  constructor(options: AppStateOptions) {
    const { current } = options.rules
    this.#context = { ...options, encodings: new Map() }
    this.#live = new StateReplica(this.#context)
    this.#schedule = new CheckpointSchedule(current.initial.bytes)
    this.#heap = new HeapUse(options.isInStore === true)
    this.#warnOfLosses = createLossSearch(current)
    this.#lastEncoded = current.initial
  }

  /** @throws TypeError if `evolve` is running. It must not read or change the state that it is computing. */
  checkNotEvolving(call: string): void {
    if (this.evolving !== null)
      throw new TypeError(`${call}: evolve cannot use its own state; only return the next state`)
  }

  /**
   * Moves the live state to the end of a history, and returns it.
   *
   * @throws `STATE_TOO_NEW`, `STATE_UNREADABLE`.
   */
  liveAt(call: string, history: StateHistory): unknown {
    return this.#use(call, () => {
      this.#catchUp(history)
      return this.#handOut(history)
    })
  }

  /** Whether the live state already has events that come after the end of `history`. */
  isPast(history: StateHistory): boolean {
    return (this.#live.at?.length ?? 0) > history.length
  }

  /** Returns a copy of the state at the end of a history; undefined if the state is too large for that. */
  copyAt(history: StateHistory): unknown {
    const encoded = this.#encodingAt(history)
    return encoded !== null && encoded.bytes <= MAX_SMALL_STATE_BYTES ? copyOfState(encoded) : undefined
  }

  /** Returns a function that gives the live state, or a copy of its own if the live state has later events. */
  createReader(call: string): (history: StateHistory) => unknown {
    const earlier = new StateReplica(this.#context)
    return (history) =>
      this.isPast(history)
        ? this.#use(call, () => this.copyAt(history) ?? earlier.valueAt(history))
        : this.liveAt(call, history)
  }

  /**
   * Applies new events to the live state. They must come from `copyEvents`.
   *
   * @throws the errors of `evolve`; `STATE_TOO_LARGE`.
   */
  accept(call: string, before: StateHistory, events: readonly unknown[], room: number): Accepted {
    const versionField = versionFieldOf(this.#context.rules.current.version)
    const records = events.map((event): AppStateRecord => ({ type: 'host-recorded', event, ...versionField }))
    return this.#use(call, () => {
      this.#catchUp(before)
      const needBefore = this.#needBefore(before)
      const former = this.#live.valueAt(before)
      let after: StateHistory
      try {
        after = this.#applyNewEvents(before, records)
        this.#checkRoom(before, after, room, needBefore)
      } catch (refusal) {
        this.#rewind(before, former)
        throw refusal
      }
      // The next event must not change a constant of the application. So the state is rebuilt, if that is cheap.
      const isSmall = this.#schedule.stateBytes(after) <= MAX_SMALL_STATE_BYTES
      if (isSmall && mayBeConstant(this.#live.valueAt(after), former)) this.#live.forget()
      return { records, after, former, value: this.#handOut(after) }
    })
  }

  /** Applies the events that other processes have written, and makes a checkpoint if one is due. */
  follow(history: StateHistory): void {
    if (this.#live.at !== history && !this.isPast(history)) this.liveAt('follow', history)
  }

  /** Makes a checkpoint at the end of a history, unless the live state has later events. Returns its flaw, or null. */
  fold(history: StateHistory): string | null {
    if (history.before === null || this.isPast(history)) return null
    return this.#use('fold', () => {
      const flaw = this.#tryCheckpoint(history)
      this.#warnOfFlaw(flaw)
      this.#handOut(history)
      return flaw
    })
  }

  /** Call it while stored events are read. Very many of them would otherwise fill the heap before the first use. */
  foldIfHeapIsShort(history: StateHistory): void {
    const eventBytes = history.bytes - Math.max(history.checkpointBytes, this.#bytesAtEarlyFold)
    if (this.#heap.hasRoomFor(eventBytes / MAX_SHARE_OF_EVENTS)) return
    try {
      this.fold(history)
    } catch {
      // The first use of the state reports the error.
    }
    this.#bytesAtEarlyFold = history.before === null ? 0 : history.bytes
  }

  close(): void {
    // The last read of a test may have changed the state.
    this.#undoMutation()
    this.#heap.close()
  }

  /** Undoes a change that other code than `evolve` has made to the live state, and warns. */
  #undoMutation(): void {
    if (!this.#guard.findsMutation()) return
    this.#live.forget()
    warnOfDecider(MUTATION_WARNING)
  }

  /** Runs work that may call `evolve`. */
  #use<Result>(call: string, work: () => Result): Result {
    this.checkNotEvolving(call)
    this.evolving = 'stored event'
    try {
      this.#undoMutation()
      return work()
    } finally {
      this.evolving = null
    }
  }

  #catchUp(history: StateHistory): void {
    if (this.#live.at === history) return
    this.#schedule.timeEvolve(() => this.#live.valueAt(history))
    if (this.#encodingAt(history) === null && this.#schedule.isDue(history))
      this.#warnOfFlaw(this.#tryCheckpoint(history))
  }

  #applyNewEvents(before: StateHistory, records: readonly AppStateRecord[]): StateHistory {
    let after = before
    this.evolving = 'new event'
    try {
      this.#schedule.timeEvolve(() => {
        for (const record of records) {
          const state = this.#live.valueAt(after)
          after = after.after(record)
          this.#live.hold(after, this.#context.rules.current.evolve(state, after.copyOfEvent()))
        }
      })
    } finally {
      this.evolving = 'stored event'
    }
    return after
  }

  /** Returns the heap that the state needs before new events. If that may be too much, it is measured. */
  #needBefore(before: StateHistory): number {
    const isKnownToFit = this.#heap.hasRoomFor(this.#heap.needAt(before))
    if (!isKnownToFit && !this.#heap.isMeasuredAt(before)) this.#measure(before)
    return this.#heap.needAt(before)
  }

  #measure(history: StateHistory): void {
    const encoded = this.#encodingAt(history)
    if (encoded === null) this.#tryCheckpoint(history)
    else this.#heap.measure(history, encoded)
  }

  /** Makes a checkpoint if one is due or may help. A state that is too large already may still shrink. */
  #checkRoom(before: StateHistory, after: StateHistory, room: number, needBefore: number): void {
    if (after === before) return
    const mayBeFull = after.bytes > room || !this.#heap.hasRoomFor(this.#heap.needAt(after))
    const flaw = mayBeFull || this.#schedule.isDue(after) ? this.#tryCheckpoint(after, room) : null
    const need = this.#heap.needAt(after)
    const fitsLog = after.bytes <= Math.max(room, before.bytes)
    const fitsHeap = need <= needBefore || this.#heap.hasRoomFor(need)
    if (fitsLog && fitsHeap) {
      this.#warnOfFlaw(flaw)
      return
    }
    const problem = fitsLog
      ? "would need more heap than this process has, which Node's --max-old-space-size can raise"
      : `would take more than ${room} bytes in the log`
    // If the flaw is not the size, the events fill the room. To remove data then does not help.
    const remedy =
      flaw === null || flaw === sizeFlaw(room)
        ? 'remove data from it first'
        : `the log keeps all its events, because ${flaw}. Raise version, and let migrate return plain data`
    const { name, Refusal } = this.#context
    throw new Refusal('STATE_TOO_LARGE', `${name} ${problem}; ${remedy}`)
  }

  /** Rebuilds the state before refused events. `former` stays in use if it is intact, as the application may hold it. */
  #rewind(before: StateHistory, former: unknown): void {
    this.#live.forget()
    // The checkpoint that this may make also speeds up the next refusal.
    this.#measure(before)
    const encoded = this.#encodingAt(before)
    if (encoded !== null && hasEncoding(former, encoded)) this.#live.hold(before, former)
    this.#handOut(before)
  }

  /** Returns the live state, and lets the guard watch it until the next use. */
  #handOut(history: StateHistory): unknown {
    const value = this.#live.valueAt(history)
    if (!this.#guard.canAfford(this.#schedule.stateBytes(history))) return value
    if (this.#encodingAt(history) === null) this.#warnOfFlaw(this.#tryCheckpoint(history))
    const encoded = this.#encodingAt(history)
    if (encoded !== null) this.#guard.watch(value, encoded)
    return value
  }

  /** Returns the encoded state at the end of a history, if it is in memory already. */
  #encodingAt(history: StateHistory): EncodedState | null {
    const { encodings, rules } = this.#context
    if (history === StateHistory.EMPTY) return rules.current.initial
    const ofCheckpoint = history.version === rules.current.version ? history.checkpoint?.encoded : null
    return ofCheckpoint ?? encodings.get(history) ?? null
  }

  /** Makes the live state the checkpoint of `history`, or else only keeps its encoding. Returns its flaw, or null. */
  #tryCheckpoint(history: StateHistory, room: number = MAX_STATE_BYTES): string | null {
    const { rules, isJournal = false } = this.#context
    const value = this.#live.valueAt(history)
    let encoded: EncodedState
    try {
      encoded = encodeState(value, { similar: this.#lastEncoded })
    } catch (error) {
      // The state counts as large, so that few attempts follow.
      this.#schedule.noteAttempt(history, Math.max(history.bytes, MAX_SMALL_STATE_BYTES + 1), false)
      this.#heap.measure(history, null)
      return asError(error).message
    }
    this.#lastEncoded = encoded
    this.#warnOfLosses(value, encoded.bytes)
    const flaw =
      encoded.flaw ?? (isJournal ? null : encoded.journalOnly) ?? (encoded.bytes > room ? sizeFlaw(room) : null)
    // A process with the older decider may run until this version has written an event. It could not read this state.
    const isStorable = flaw === null && history.version === rules.current.version
    const unfoldedBytes = history.bytes
    if (isStorable) history.fold(checkpointOf(encoded, rules.current.initialNames))
    else this.#keepEncoding(history, encoded)
    this.#schedule.noteAttempt(history, encoded.bytes, isStorable)
    this.#heap.measure(history, encoded, unfoldedBytes)
    return flaw
  }

  #keepEncoding(history: StateHistory, encoded: EncodedState): void {
    const { encodings } = this.#context
    // A large state replaces all others, so that there are never two large ones.
    if (encoded.bytes > MAX_SMALL_STATE_BYTES) encodings.clear()
    encodings.set(history, encoded)
    const [oldest = history] = encodings.keys()
    if (encodings.size > MAX_ENCODINGS) encodings.delete(oldest)
  }

  #warnOfFlaw(flaw: string | null): void {
    if (flaw === null || this.#hasWarnedOfFlaw) return
    this.#hasWarnedOfFlaw = true
    const cause = `The log keeps all events of ${this.#context.name}, because ${flaw}.`
    const consequence = `Once they take ${MAX_STATE_BYTES / 2 ** 20} MiB, new events are refused.`
    emitWarning(`${cause} ${consequence}`, { code: 'STATE_NOT_KEPT' })
    this.#context.onNotKept?.()
  }
}
