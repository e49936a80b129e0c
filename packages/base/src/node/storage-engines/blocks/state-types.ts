import type { KeyWrapper } from '../../../ports.ts'
import type { BlockStore } from './call-store.ts'

/** The functions that compute a {@link BlockState} from its events. The events must be JSON values. */
export interface StateRules<State, Event> {
  readonly initial: State
  /** Returns the state after a durable event. It must not change `state`. */
  readonly evolve: (state: State, event: Event) => State
  /** Returns events that lead from `initial` to this state. */
  readonly snapshot: (state: State) => readonly Event[]
  /** Returns the first events. Of several processes that create a state at once, one wins. */
  readonly create: () => readonly Event[] | Promise<readonly Event[]>
  /** Whether a reader of version 1 would misread the state without this event. Its file then has version 2. */
  readonly needsVersion2?: (event: Event) => boolean
  /** Changes how the records are kept in a store. */
  readonly adaptStore?: (store: BlockStore) => BlockStore
}

/** A small state that is stored as encrypted events. It is for packages that must not depend on `raftlog`. */
export interface BlockState<State, Event> {
  /** Returns the state after all durable events that this process has read. */
  readonly state: () => State
  /**
   * Calls `decide` with the newest state, and again if another process has written first. Resolves with the new state
   * when the events are durable.
   */
  readonly commit: (decide: (state: State) => readonly Event[]) => Promise<State>
  /**
   * Like `commit`, but replaces all stored records by the new state, also without events. So data that the state has
   * lost leaves the storage. It also works while the block closes.
   */
  readonly rewrite: (decide: (state: State) => readonly Event[]) => Promise<void>
  /** Writes the whole state with a new key, which `wrapper` encrypts. Call it only inside `block.inTurn`. */
  readonly rewrap: (wrapper: KeyWrapper) => Promise<void>
  /** Calls `listener` after each change of the state, and after each failed read. */
  readonly listen: (listener: () => void) => Disposable
  /** Returns the last time at which the state was known to be current. It is infinite while the store works. */
  readonly currentUntil: () => number
}

/** Returns the snapshot of a state after further events. */
export const snapshotAfter = <State, Event>(
  rules: StateRules<State, Event>,
  state: State,
  events: readonly Event[],
): readonly Event[] => rules.snapshot(events.reduce((before, event) => rules.evolve(before, event), state))

/** The whole state is written again when the later records have its size, and this many bytes more. */
export const MIN_GROWTH_BYTES: number = 64 * 1024
