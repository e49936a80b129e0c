// Keeps a state in an encrypted log. It decides each command, appends the events, applies them, and writes a snapshot
// from time to time.
//
// The store has two states. `durable` has the stored events, and readers get it. `ahead` also has the events that are
// still being written, and commands are decided on it. After a failed write, the store refuses commits until `resume`
// has read the log again.
//
// `keepSnapshot` saves a snapshot if one is due, and drops the entries before it. `isKeeping` is true meanwhile.
// `sizeThen` is the result of `sizeOf` at the last snapshot, and `bytesSince` is the size of the later entries.

import { asError, type ErrorClass, handOver } from '@leastwise/base'
import { isDiskFullError } from '@leastwise/base/node'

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

/**
 * Whether the next snapshot is due. A snapshot is due only if the total size of the entries since the last snapshot has
 * reached the size of that snapshot. So the average snapshot cost per command does not depend on the size of the state.
 */
const isSnapshotDue = (size: number, entries: bigint, bytes: number): boolean =>
  bytes >= size && (entries >= LOG_ENTRIES_BETWEEN_SNAPSHOTS || bytes >= LOG_BYTES_BETWEEN_SNAPSHOTS)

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

/**
 * Opens the store whose state is derived from a log.
 *
 * @param onBroken - Is called when a write has failed. Until `resume`, the store serves its durable state and accepts no
 * writes.
 */
export async function openLogStore<State, Command, Event>(
  log: StoreLog,
  {
    initial,
    decide,
    evolve,
    encode,
    replay,
    restore,
    snapshotOf,
    sizeOf,
    diskFullError,
  }: LogStoreRules<State, Command, Event>,
  onBroken: (error: Error) => void = () => undefined,
): Promise<LogStore<State, Command, Event> & ResumableStore> {
  const kept = await log.loadSnapshot()
  let durable = kept === null ? initial : restore(kept.data)
  let durableIndex = kept?.index ?? 0n
  let snapshotIndex = durableIndex
  let snapshotBytes = kept?.data.length ?? 0
  let sizeThen = sizeOf(durable)
  let bytesSince = 0
  let isKeeping = false
  for await (const entry of log.entries({ from: durableIndex + 1n })) {
    durable = replay(durable, entry.data)
    durableIndex = entry.index
    bytesSince += entry.data.length
  }

  // Commands are decided on `ahead`, which includes changes that are not durable yet. So a command does not wait for
  // the previous write, and concurrent commands are written together. A failed write stops the log, and the
  // changes in `ahead` are lost with it.
  let ahead = durable
  let lastWrite: Promise<unknown> = Promise.resolve()
  let broken: Error | null = null

  const fail = (thrown: unknown): void => {
    if (broken !== null) return
    broken = isDiskFullError(thrown) ? diskFullError(thrown) : asError(thrown)
    onBroken(broken)
  }

  const listeners: ((change: StateChange<State, Event>) => void)[] = []
  const publish = (state: State, index: bigint, events: readonly Event[] | null): void => {
    const change = { before: durable, after: state, events }
    durable = state
    durableIndex = index
    for (const listener of listeners) listener(change)
  }
  const snapshotNow = async (): Promise<Snapshot> => handOver(await snapshotOf(durable, durableIndex, FIXED_LOG_TERM))

  const keepSnapshot = async (): Promise<void> => {
    // When the state has shrunk, the next snapshot is due earlier, so that removed data is deleted from the disk
    // sooner.
    const size = snapshotBytes - Math.max(0, sizeThen - sizeOf(durable))
    if (isKeeping || !isSnapshotDue(size, durableIndex - snapshotIndex, bytesSince)) return
    isKeeping = true
    snapshotIndex = durableIndex
    bytesSince = 0
    sizeThen = sizeOf(durable)
    const kept = await snapshotNow()
    snapshotBytes = kept.data.length
    try {
      await log.saveSnapshot(kept)
      await log.compact(kept.index)
    } catch (error) {
      // The error is ignored if a change of the data key has saved a later snapshot meanwhile.
      if ((log.snapshotAt?.index ?? 0n) < kept.index) throw error
    } finally {
      isKeeping = false
    }
  }

  return {
    state: () => durable,
    // The state is always up to date. This store is the only writer, and it publishes each change before it
    // acknowledges it.
    upToDate: async () => {
      await Promise.resolve()
    },
    snapshot: async (atLeast) => {
      // Waits for the last write, because an entry appears in the log shortly before this store applies the entry.
      if (durableIndex < atLeast) await lastWrite
      return await snapshotNow()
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
        const reached = ahead
        const written = log.append([entry], { term: FIXED_LOG_TERM })
        // Prevents an unhandled rejection. If an earlier write fails, this promise is never awaited.
        written.catch(() => undefined)
        const previous = lastWrite
        lastWrite = (async () => {
          await previous
          const { last } = await written.catch((error: unknown) => {
            fail(error)
            throw broken ?? error
          })
          bytesSince += entry.length
          publish(reached, last, events)
          // The snapshot is not awaited, because that could deadlock. While the log changes its data key, it waits for
          // pending writes and accepts no snapshot.
          keepSnapshot().catch(fail)
        })()
      }
      // Waits for the last write even if this commit has changed nothing. The state that the commands were decided on
      // may not be durable yet.
      await lastWrite
      return durable
    },
    resume: async () => {
      await lastWrite.catch(() => undefined)
      const newer = (log.snapshotAt?.index ?? 0n) > durableIndex ? await log.loadSnapshot() : null
      if (newer !== null) publish(restore(newer.data), newer.index, null)
      for await (const { data, index } of log.entries({ from: durableIndex + 1n }))
        publish(replay(durable, data), index, null)
      ahead = durable
      lastWrite = Promise.resolve()
      broken = null
    },
    onChange: (listener) => {
      listeners.push(listener)
    },
  }
}
