// The interface of a block's stored state. `state-file.ts` implements it for a directory, and `state-in-store.ts` for
// an application's store.

import type { KeyWrapper } from '@leastwise/base/ports.ts'

/** The JSON of one or more events, with commas between them. It is only read, so it may come from a cache. */
type EncodedEvents = Uint8Array
export type SnapshotItem<Event> = EncodedEvents | Event

/** The functions that compute a {@link BlockState} from its events. The events must be JSON values. */
export interface StateRules<State, Event> {
  readonly initial: State
  /** Returns the state after an event. It must not change `state`. A new event for which it throws is not stored. */
  readonly evolve: (state: State, event: Event) => State
  /**
   * Returns events that lead from `initial` to this state. A generator lets the event loop run in between. Rules
   * that return {@link EncodedEvents} need `afterSnapshot`, because those bytes cannot be replayed.
   */
  readonly snapshot: (state: State) => Iterable<SnapshotItem<Event>>
  /** Returns the state that its snapshot gives. The writer of a snapshot then need not replay it. */
  readonly afterSnapshot?: (state: State) => State
  /** Returns the first events. Of several processes that create a state at once, one wins. */
  readonly create: () => readonly Event[] | Promise<readonly Event[]>
  /**
   * Creates the error for a damaged part (`damage`), and for a store that lacks its first records (`gap`). A part is a
   * piece of a record, small enough for any database.
   *
   * This member is also a switch. If it is present, a store gets every record as one or more parts. Otherwise records
   * stay whole until one is too large.
   */
  readonly refuseParts?: (fault: 'damage' | 'gap') => Error
  /**
   * If another process has written first, a decision is undone and repeated. This says whether that may be slow, as
   * when a journal rebuilds the application's state. Once a repeated decision was slow, the commits of the next minute
   * begin with a claim: a small record that asks other processes to wait.
   */
  readonly isUndoSlow?: boolean
}

/** Returns the events of a call, or throws to refuse the call. It may be called again, on another state. */
export type Decide<State, Event> = (state: State) => readonly Event[]

/**
 * A `decide` returns this list in place of `[]` to write an empty record to a store. That record takes the next index, so
 * a write that has timed out in any process cannot arrive after the call.
 */
export const EMPTY_RECORD: readonly never[] = []

/** A state that is stored as encrypted events. It is for packages that must not depend on `log`. */
export interface BlockState<State, Event> {
  /** Returns the state after all durable events that this process has read. */
  readonly state: () => State
  /**
   * Calls `decide` with the newest state, and again if another process has written first. Resolves with the state after
   * its events when they are durable. Calls that wait together share one read and one write.
   */
  readonly commit: (decide: Decide<State, Event>) => Promise<State>
  /**
   * Resolves with a state that has all earlier commits of this process, and all that other processes had stored. It
   * writes only the events of `housekeeping`.
   */
  readonly sync: (housekeeping?: Decide<State, Event>) => Promise<State>
  /** Whether a commit that has failed may still be stored. The next commit settles that, also without events. */
  readonly isInDoubt: () => boolean
  /**
   * Like `commit`, but replaces all stored records by the new state, also without events. So data that the state has
   * lost leaves the storage. It also works while the block closes.
   */
  readonly rewrite: (decide: Decide<State, Event>) => Promise<unknown>
  /** Writes the whole state with a new key, which `wrapper` encrypts. It is only for `block.methods`. */
  readonly rewrap: (wrapper: KeyWrapper) => Promise<void>
  /** Only in a store. Whether the state had another unlock key than `block.wrapper()` at the last read. */
  readonly hasOtherKey?: () => boolean
  /** Calls `listener` after each change of the state, and after each failed read. */
  readonly listen: (listener: () => void) => Disposable
  /** Returns the last time at which the state was known to be current. It is infinite while the store works. */
  readonly currentUntil: () => number
}
