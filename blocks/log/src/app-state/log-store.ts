// Keeps a state in an encrypted log. It decides each command, appends the events, applies them, and writes a snapshot
// from time to time.
//
// The store has two states. `durable` has the stored events, and readers get it. `ahead` also has the events that are
// still being written, and commands are decided on it. After a failed write, the store refuses commits until `resume`
// has read the log again.

import { asError, type ErrorClass, handOver } from '@leastwise/base'
import { isDiskFullError } from '@leastwise/storage/directory/data-directory.ts'

interface Snapshot {
  readonly index: bigint
  readonly term: bigint
  readonly data: Uint8Array
}

/** The part of raftlog's `SealedLog` that a store uses. */
export interface StoreLog {
  readonly snapshotAt: { readonly index: bigint } | null
  readonly append: (
    entries: readonly Uint8Array[],
    options: { readonly term: bigint },
  ) => Promise<{ readonly last: bigint }>
  readonly entries: (range: {
    readonly from: bigint
  }) => AsyncIterable<{ readonly index: bigint; readonly data: Uint8Array }>
  readonly loadSnapshot: () => Promise<Snapshot | null>
  readonly saveSnapshot: (snapshot: Snapshot) => Promise<void>
  readonly compact: (upTo: bigint) => Promise<void>
}

/** One change of a {@link LogStore}: the state before and after it, and the events that caused it. */
export interface StateChange<State, Event> {
  readonly before: State
  readonly after: State
  /** The events of one log entry; null if a snapshot has replaced several entries, or after `resume`. */
  readonly events: readonly Event[] | null
}

/** A state whose changes are stored in an encrypted log. Each change is validated, made durable, and then published. */
export interface LogStore<State, Command, Event = unknown> {
  /** Returns the durable state. */
  readonly state: () => State
  /** Resolves when `state` includes every change that any manager had acknowledged before the call. */
  readonly upToDate: () => Promise<void>
  /**
   * Calls `plan` with the newest state, and turns the returned commands into events. Resolves when the events are
   * durable, with a state that includes those events. All events are written as one log entry, so after a crash the log
   * has either all of them or none. If the decider refuses a command, the call rejects with the decider's coded error,
   * and nothing has changed.
   */
  readonly commit: (plan: (state: State) => readonly Command[]) => Promise<State>
  /** Calls the listener for every later change, in order. Each call happens after `state` includes that change. */
  readonly onChange: (listener: (change: StateChange<State, Event>) => void) => void
  /** Returns a snapshot of the state. The snapshot's log index is `atLeast` or higher. */
  readonly snapshot: (atLeast: bigint) => Promise<Snapshot>
}

/** A store that can go on after a failed write. */
export interface ResumableStore {
  /**
   * Accepts writes again. Call it after the log was opened again. An entry whose write has failed may be in the log
   * after all, and is then applied.
   */
  readonly resume: () => Promise<void>
}

/** A store that can prepare its next opening. */
export interface ClosingStore {
  /** Saves a snapshot if that takes less time than the next opening would need to replay the entries since the last. */
  readonly saveBeforeClose: () => Promise<void>
}

/** The functions that derive a state from a log. */
export interface LogStoreRules<State, Command, Event> {
  readonly initial: State
  readonly decide: (state: State, commands: readonly Command[]) => readonly Event[]
  readonly evolve: (state: State, event: Event) => State
  /** Encodes the events of one commit as an entry. It throws if they are too large, and only that commit fails. */
  readonly encode: (events: readonly Event[]) => Uint8Array
  /** Applies an encoded entry, and returns the new state. */
  readonly replay: (state: State, entry: Uint8Array) => State
  readonly restore: (snapshot: Uint8Array) => State
  readonly snapshotOf: (state: State, index: bigint, term: bigint) => Promise<Snapshot>
  /**
   * Returns the size in a snapshot of the state's removable data, in bytes. If this size shrinks, the next snapshot is
   * due earlier.
   */
  readonly sizeOf: (state: State) => number
  /** Creates the error of all commits after a write has failed because the disk is full. */
  readonly diskFullError: (cause: unknown) => Error
}

/**
 * The log needs a Raft term for each entry. This store is its only writer and has no elections, so one term is enough.
 */
const FIXED_LOG_TERM = 1n

/** After this many entries the state is saved as a snapshot, and the log before it is dropped. */
export const LOG_ENTRIES_BETWEEN_SNAPSHOTS = 1_000n
/** A snapshot is also saved after this many bytes of entries, so that a few large entries cannot fill the disk. */
const LOG_BYTES_BETWEEN_SNAPSHOTS: number = 16 * 1024 * 1024

/** To replay one entry takes about as long as to save this many bytes of a snapshot. */
const REPLAY_COST_BYTES = 1024

/**
 * Whether the next snapshot is due. A snapshot is due only if the total size of the entries since the last snapshot has
 * reached the size of that snapshot. So the average snapshot cost per command does not depend on the size of the state.
 */
const isSnapshotDue = (snapshotBytes: number, entries: bigint, bytes: number): boolean =>
  bytes >= snapshotBytes && (entries >= LOG_ENTRIES_BETWEEN_SNAPSHOTS || bytes >= LOG_BYTES_BETWEEN_SNAPSHOTS)

/** Returns the log entry unchanged. Throws `ENTRY_TOO_LARGE` if it is larger than `maxBytes`. */
export function checkEntrySize(
  entry: Uint8Array,
  maxBytes: number,
  Refusal: ErrorClass<'ENTRY_TOO_LARGE'>,
): Uint8Array {
  if (entry.length <= maxBytes) return entry
  throw new Refusal(
    'ENTRY_TOO_LARGE',
    `this would take ${entry.length} bytes in the log; split the change, so that each call takes at most ${maxBytes} bytes`,
  )
}

/** The state that the stored entries produce, and the index of the last of those entries. */
interface DurableState<State, Event> {
  readonly state: State
  readonly index: bigint
  /** Replaces the state, and tells the listeners. */
  readonly publish: (state: State, index: bigint, events: readonly Event[] | null) => void
  readonly onChange: (listener: (change: StateChange<State, Event>) => void) => void
}

function createDurableState<State, Event>(firstState: State, firstIndex: bigint): DurableState<State, Event> {
  const listeners: ((change: StateChange<State, Event>) => void)[] = []
  const durable = {
    state: firstState,
    index: firstIndex,
    publish: (state: State, index: bigint, events: readonly Event[] | null): void => {
      const change = { before: durable.state, after: state, events }
      durable.state = state
      durable.index = index
      for (const listener of listeners) listener(change)
    },
    onChange: (listener: (change: StateChange<State, Event>) => void): void => {
      listeners.push(listener)
    },
  }
  return durable
}

/** Makes the snapshots of the durable state. */
interface Snapshots {
  /** Counts a stored entry toward the next snapshot. */
  readonly countEntry: (entry: Uint8Array) => void
  /** Returns a snapshot, and does not save it. */
  readonly take: () => Promise<Snapshot>
  /** Saves a snapshot if one is due, and drops the entries before it. Each entry counts with `extraBytes` more. */
  readonly saveIfDue: (extraBytes?: number) => Promise<void>
}

/** Call it while `durable` is still at the log's last snapshot, whose size is `savedBytes`. */
function createSnapshots<State, Event>(
  log: StoreLog,
  durable: DurableState<State, Event>,
  savedBytes: number,
  { snapshotOf, sizeOf }: Pick<LogStoreRules<State, never, Event>, 'sizeOf' | 'snapshotOf'>,
): Snapshots {
  const lastSnapshot = { index: durable.index, bytes: savedBytes, removableBytes: sizeOf(durable.state) }
  let entryBytesSince = 0
  let isSaving = false
  const take = async (): Promise<Snapshot> => handOver(await snapshotOf(durable.state, durable.index, FIXED_LOG_TERM))

  const save = async (): Promise<void> => {
    lastSnapshot.index = durable.index
    entryBytesSince = 0
    lastSnapshot.removableBytes = sizeOf(durable.state)
    const snapshot = await take()
    lastSnapshot.bytes = snapshot.data.length
    try {
      await log.saveSnapshot(snapshot)
      await log.compact(snapshot.index)
    } catch (error) {
      // The error is ignored if a change of the data key has saved a later snapshot meanwhile.
      if ((log.snapshotAt?.index ?? 0n) < snapshot.index) throw error
    }
  }

  return {
    take,
    countEntry: (entry) => {
      entryBytesSince += entry.length
    },
    saveIfDue: async (extraBytes = 0) => {
      // When the state has shrunk, the next snapshot is due earlier, so that removed data is deleted from the disk
      // sooner.
      const removedBytes = Math.max(0, lastSnapshot.removableBytes - sizeOf(durable.state))
      const entriesSince = durable.index - lastSnapshot.index
      const bytesSince = entryBytesSince + extraBytes * Number(entriesSince)
      if (isSaving || !isSnapshotDue(lastSnapshot.bytes - removedBytes, entriesSince, bytesSince)) return
      isSaving = true
      try {
        await save()
      } finally {
        isSaving = false
      }
    },
  }
}

/**
 * Opens the store whose state is derived from a log.
 *
 * @param onBroken - Is called when a write has failed. Until `resume`, the store serves its durable state and accepts no
 * writes.
 */
export async function openLogStore<State, Command, Event>(
  log: StoreLog,
  rules: LogStoreRules<State, Command, Event>,
  onBroken: (error: Error) => void = () => undefined,
): Promise<LogStore<State, Command, Event> & ResumableStore & ClosingStore> {
  const { initial, decide, evolve, encode, replay, restore, snapshotOf, sizeOf, diskFullError } = rules
  const savedSnapshot = await log.loadSnapshot()
  const savedState = savedSnapshot === null ? initial : restore(savedSnapshot.data)
  const durable = createDurableState<State, Event>(savedState, savedSnapshot?.index ?? 0n)
  const snapshots = createSnapshots(log, durable, savedSnapshot?.data.length ?? 0, { snapshotOf, sizeOf })
  for await (const entry of log.entries({ from: durable.index + 1n })) {
    durable.publish(replay(durable.state, entry.data), entry.index, null)
    snapshots.countEntry(entry.data)
  }

  // Commands are decided on `ahead`, which includes changes that are not durable yet. So a command does not wait for
  // the previous write, and concurrent commands are written together. A failed write stops the log, and the
  // changes in `ahead` are lost with it.
  let ahead = durable.state
  let lastWrite: Promise<unknown> = Promise.resolve()
  let broken: Error | null = null

  const fail = (thrown: unknown): void => {
    if (broken !== null) return
    broken = isDiskFullError(thrown) ? diskFullError(thrown) : asError(thrown)
    onBroken(broken)
  }

  /** Starts to write an entry at once. Its state is published when this write and all earlier ones have ended. */
  const startWrite = (entry: Uint8Array, events: readonly Event[], stateAfter: State): void => {
    const written = log.append([entry], { term: FIXED_LOG_TERM })
    // Prevents an unhandled rejection. If an earlier write fails, this promise is never awaited.
    written.catch(() => undefined)
    const publishAfter = async (previousWrite: Promise<unknown>): Promise<void> => {
      await previousWrite
      const { last } = await written.catch((error: unknown) => {
        fail(error)
        throw broken ?? error
      })
      snapshots.countEntry(entry)
      durable.publish(stateAfter, last, events)
      // The snapshot is not awaited, because that could deadlock. While the log changes its data key, it waits for
      // pending writes and accepts no snapshot.
      snapshots.saveIfDue().catch(fail)
    }
    lastWrite = publishAfter(lastWrite)
  }

  return {
    state: () => durable.state,
    // The state is always up to date. This store is the only writer, and it publishes each change before it
    // acknowledges it.
    upToDate: async () => {
      await Promise.resolve()
    },
    snapshot: async (atLeast) => {
      // Waits for the last write, because an entry appears in the log shortly before this store applies the entry.
      if (durable.index < atLeast) await lastWrite
      return await snapshots.take()
    },
    commit: async (plan) => {
      if (broken !== null) throw broken
      let events: readonly Event[]
      let entry: Uint8Array
      try {
        events = decide(ahead, plan(ahead))
        entry = encode(events)
      } catch (refusal) {
        // Waits for the last write before the refusal is thrown. The refusal may be based on a change that is not
        // durable yet, and the write of that change may still fail.
        await lastWrite
        throw refusal
      }
      if (events.length > 0) {
        ahead = events.reduce(evolve, ahead)
        startWrite(entry, events, ahead)
      }
      // Waits for the last write even if this commit has changed nothing. The state that the commands were decided on
      // may not be durable yet.
      await lastWrite
      return durable.state
    },
    resume: async () => {
      await lastWrite.catch(() => undefined)
      const newerSnapshot = (log.snapshotAt?.index ?? 0n) > durable.index ? await log.loadSnapshot() : null
      if (newerSnapshot !== null) durable.publish(restore(newerSnapshot.data), newerSnapshot.index, null)
      for await (const { data, index } of log.entries({ from: durable.index + 1n }))
        durable.publish(replay(durable.state, data), index, null)
      ahead = durable.state
      lastWrite = Promise.resolve()
      broken = null
    },
    saveBeforeClose: async () => {
      await lastWrite
      await snapshots.saveIfDue(REPLAY_COST_BYTES)
    },
    onChange: durable.onChange,
  }
}
