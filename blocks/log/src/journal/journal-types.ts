// The public types of `openJournal`, and the interface of its two storages.

import type { Clock } from '@leastwise/raftlog/ports.ts'
import type { BlockEvent } from '@leastwise/storage/block/block-events.ts'
import type { Store } from '@leastwise/storage/stores/store.ts'
import type { StateHistory } from '../app-state/history.ts'
import type { AppStateRecord } from '../app-state/records.ts'
import type { Versioned } from '../app-state/rules.ts'

/** The options of {@link openJournal} that do not depend on its storage. */
interface JournalRules<State, Event, Command> extends Versioned<NoInfer<State>, NoInfer<Event>> {
  /** The state before the first event. */
  readonly initial: State
  /**
   * Returns the state after one more event. The function may change `state` in place. The journal calls the function
   * once for each new event. It calls the function again for stored events, for example when it opens.
   * So the result must depend only on the arguments.
   */
  readonly evolve: (state: State, event: Event) => State
  /** Returns the events of a command, or throws to refuse the command. With it, the journal has `commit`. */
  readonly decide?: (state: State, command: Command) => readonly Event[]
  /**
   * The unlock key (KEK), which wraps the data key (DEK). A new journal is then locked from the start. A locked journal
   * does not open without this key. With `[next, previous]`, the journal opens with either key, and is then locked with
   * `next` only. If the option is present and `undefined`, no new journal is created.
   */
  readonly unlockKey?: string | readonly string[]
  /** A clock for tests. The default is the system's clock. */
  readonly clock?: Clock
  /** Gets an audit event when the unlock key changes. It never gets the events that you append. */
  readonly onEvent?: ((event: BlockEvent) => unknown) | undefined
}

/** Options of {@link openJournal}. */
export interface JournalOptions<State, Event, Command = never> extends JournalRules<State, Event, Command> {
  /** A directory that holds only this journal. It is created if it is missing. */
  readonly directory: string
  /** How long to wait while another process has the journal open, in milliseconds. The default is 0. */
  readonly waitForDirectoryMs?: number
}

/** Options of {@link openJournal} for a journal that several processes share. */
export interface StoreJournalOptions<State, Event, Command = never> extends JournalRules<State, Event, Command> {
  /** Your own database. If another process has written first, `decide` and `evolve` run again on the newer state. */
  readonly store: Store
  /** The journal's name, if you keep several in one store: up to 64 lower-case letters, digits and hyphens. */
  readonly name?: string
}

/** What a storage needs of the application's state. */
export interface JournalSnapshots {
  /** Replaces the events of the newest history by their state. Returns why no snapshot can hold it, or null. */
  readonly fold: (history: StateHistory) => string | null
  /** Returns the history after a stored entry. */
  readonly replay: (before: StateHistory, entry: Uint8Array) => StateHistory
  readonly snapshotOf: (history: StateHistory) => Uint8Array
}

interface LockResult {
  /** The result of `fold` for the snapshot that `lock` has written. */
  readonly flaw: string | null
  /** Whether the journal had the second key of a pair until then. That happens only in a store. */
  readonly hadOtherKey: boolean
}

/** Keeps the history of a journal, in a directory or a store. */
export interface JournalStorage {
  /** Whether the opening has changed the unlock key. */
  readonly hasNewKey: boolean
  /** Returns the durable history. */
  readonly state: () => StateHistory
  /** Stores the records that `plan` returns for the newest history. In a store, `plan` may be called again. */
  readonly commit: (plan: (history: StateHistory) => readonly AppStateRecord[]) => Promise<unknown>
  /** Resolves when `state` has all events that any process had stored before the call. */
  readonly sync: () => Promise<void>
  readonly lock: (unlockKey: string) => Promise<LockResult>
  readonly unlock: () => Promise<void>
  readonly close: () => Promise<void>
}

/**
 * An application's events, encrypted at rest. Events and state are plain data: numbers, strings, bytes, dates, big
 * integers, and arrays, objects, maps and sets of them.
 */
export interface Journal<State, Event> extends AsyncDisposable {
  /**
   * The state after all durable events. Do not change it. If `evolve` changes the state in place, an object that you
   * got from here earlier changes too. Above 4 KiB, such a state also shows the events that are still being written.
   * The field is not enumerable, so a logger that gets the journal does not print it.
   */
  readonly state: State
  /**
   * Resolves when the event is durable and part of the state. Events that are appended together share a write. If
   * `evolve` throws, the call rejects with the same error, and nothing has changed.
   */
  readonly append: (event: Event) => Promise<void>
  /**
   * Encrypts the journal with this unlock key, which replaces any earlier key. Store the key safely first: the journal
   * cannot be opened without the key.
   *
   * The call also erases each value that an event has removed. It cannot do that if the state is not plain data, or if
   * another `version` has written the last event. With the present key, it then throws `STATE_NOT_KEPT`. With a new key,
   * it sets that key, and warns.
   */
  readonly lock: (options: { readonly unlockKey: string }) => Promise<void>
  /**
   * Lets a journal in a directory open without an unlock key from now on. Everybody who can read the directory can then
   * read the events.
   */
  readonly unlock: () => Promise<void>
  /**
   * Resolves when `state` shows every event that any process had stored before the call. Without this call, the events
   * of other processes arrive within a second.
   *
   * After a failed `append` or `commit`, call `sync` to learn the outcome. If `state` then lacks the change, it will
   * never be stored, and you can safely repeat it.
   */
  readonly sync: () => Promise<void>
  readonly close: () => Promise<void>
}

/** A journal with `commit`, which works if the journal was opened with `decide`. */
export interface DeciderJournal<State, Command, Event> extends Journal<State, Event> {
  /**
   * Calls your `decide` with the newest state and the command. The events that it returns are stored atomically: after
   * a crash, the journal has all of them or none. Resolves with the state when they are durable. If `decide` or
   * `evolve` throws, the call rejects with the same error, and nothing has changed.
   */
  readonly commit: (command: Command) => Promise<State>
}

/** The options of both storages. */
export type AnyOptions = JournalOptions<unknown, unknown, unknown> &
  Partial<StoreJournalOptions<unknown, unknown, unknown>>
