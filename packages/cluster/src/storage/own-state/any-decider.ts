import type { Versioned } from './rules.ts'

/**
 * A decider (a state machine with `initial`, `decide` and `evolve`) with any commands, events and state.
 *
 * Events and state are plain data: finite numbers, strings, booleans, null, bytes, dates, big integers, and arrays,
 * objects, maps and sets of them. An event is stored first, and `evolve` gets what was stored: a `Buffer` becomes a
 * `Uint8Array`, and undefined fields are left out.
 *
 * The result of each fault:
 *
 * - `decide` or `evolve` throws: The call rejects with that error. Nothing is written.
 * - `evolve` returns nothing or a promise: `TypeError`. Nothing is written.
 * - an event is not plain data: `TypeError`. Nothing is written.
 * - the next state is not plain data: `TypeError` for a small state. For a large state, the log keeps the events
 *   instead of a snapshot, and a manager emits `background-failed` with `STATE_NOT_KEPT`.
 * - the events of one call take more than 16 MiB, or 1 MiB with etcd: `ENTRY_TOO_LARGE`.
 * - all states together would take more than 256 MiB: `STATE_TOO_LARGE`. Events that reduce the size are still
 *   accepted.
 * - `evolve` fails on a stored event: `STATE_UNREADABLE` for this state. The log keeps all of its events.
 *
 * A state of up to 4 KiB is small. `decide`, `commit` and `state` give copies of it, and a change to a copy has no
 * effect.
 *
 * A large state is not copied for each call, so a commit costs the same however large the state is. Treat a large state
 * as read-only:
 *
 * - A mutation of the state never reaches the log, a snapshot or another manager. Later calls in this process may see
 *   the mutation until the next copy is made. After a mutation is detected, the code that made it gets a new copy for
 *   each call, which is slow.
 * - If `evolve` works in place, later events can change the objects that you got. Read those objects right after the
 *   `await`, or keep a `structuredClone`.
 * - A process holds up to four copies of a large state, and a journal holds two. The copies are rebuilt after `evolve`
 *   has thrown, and after another manager has committed to the same state first.
 */
export interface AnyDecider extends Pick<Versioned, 'migrate' | 'previous' | 'version'> {
  /** See {@link Versioned.recover}. */
  readonly recover?: (state: never, event: never, error: unknown) => unknown
  readonly initial: unknown
  readonly decide: (state: never, command: never) => readonly unknown[]
  readonly evolve: (state: never, event: never) => unknown
}
