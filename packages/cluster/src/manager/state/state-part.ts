import type { Decider } from '@leastwise/base'

/** Describes one kind of event. */
export type EventKind<Event> =
  | {
      /**
       * `takes` if the event revokes a right or uses it up, so that a rollback of the log would restore the right.
       * Otherwise `gives`.
       */
      readonly effect: 'gives' | 'takes'
      /**
       * The generation (format version) that every manager must support before the event may be written: see
       * `event-generation.ts`. Use a function if only some fields need a later generation.
       */
      readonly generation: number | ((event: Event) => number)
    }
  /** The event is valid only in a snapshot. It is skipped if it occurs in a log entry. */
  | { readonly effect: 'snapshot-only' }

/** One part of the cluster's state. Each part is registered in `all-parts.ts`. */
export interface StatePart<State, Command, Event extends { readonly type: string }>
  extends Decider<State, Command, Event> {
  /** Returns the fewest events that lead from `initial` to `state`. A snapshot stores these events. */
  readonly history: (state: State) => Iterable<Event>
  /** Every kind of event of this part. A missing kind does not compile. */
  readonly kinds: { readonly [Type in Event['type']]: EventKind<Event & { readonly type: Type }> }
  /**
   * Returns by how many bytes the event changes the part's size in a snapshot. The sum must never be below the encoded
   * size, and counts against `MAX_STORED_BYTES`. A part without this function needs a limit of its own.
   *
   * @param state - The state before the event.
   */
  readonly sizeChange?: (state: State, event: Event) => number
}
