import type { Decider } from '@leastwise/base'
import type { IncidentResponses } from './incidents/incident.ts'
import type { ReaderDeclaration } from './secrets/reach.ts'

/** Describes one kind of event. */
export type EventKind<Event> =
  | {
      /**
       * `takes` if the event revokes or consumes a right, so that a rollback of the log would restore the right.
       * Otherwise `gives`.
       */
      readonly effect: 'gives' | 'takes'
      /**
       * The generation (format version) that every manager must read before the event may be written: see
       * `event-generation.ts`. Use a function if only some fields need it. Omit it for an event that every manager
       * which may run beside this release can read.
       */
      readonly generation?: number | ((event: Event) => number)
    }
  /** The event is valid only in a snapshot. It is skipped if it occurs in a log entry. */
  | { readonly effect: 'snapshot-only' }

/**
 * One part of the cluster's state. Each part is registered in `all-parts.ts`.
 *
 * @typeParam Cluster - The other state parts that `incidents` and `readers` read, by name.
 */
export interface StatePart<State, Command, Event extends { readonly type: string }, Cluster = unknown>
  extends Decider<State, Command, Event> {
  /** Returns the fewest events that lead from `initial` to `state`. A snapshot stores these events. */
  readonly history: (state: State) => Iterable<Event>
  /** Every kind of event of this state part. A missing kind causes a compile error. */
  readonly kinds: { readonly [Type in Event['type']]: EventKind<Event & { readonly type: Type }> }
  /** Who can read a secret because of this state part? `secret explain` lists the answers of all parts. */
  readonly readers: ReaderDeclaration<State, Cluster>
  /** What a break-in, a restore and the retirement of a manager mean for this state part. */
  readonly incidents: IncidentResponses<State, Command, Cluster>
  /**
   * Returns by how many bytes the event changes this state part's size in a snapshot. The sum over all events must
   * never be below the encoded size. That sum counts against `MAX_STORED_BYTES`. A state part without this function
   * needs its own size limit.
   *
   * @param state - The state before the event.
   */
  readonly sizeChange?: (state: State, event: Event) => number
}
