import { MAX_ENTRY_BYTES, RaftLogError, type SealedLog, type Snapshot } from '@leastwise/raftlog'
import { asError, ClusterError } from '../errors.ts'
import { isFull } from '../system/data-directory.ts'
import { createWaker, createWatch } from '../system/sleepers.ts'
import { createFollow, type Follow } from './follow.ts'
import { encodePlain } from './plain-data.ts'

/** A state whose every change is in a sealed log, and the only way to change it: decide, make durable, publish. */
export interface LogStore<State, Command> {
  /** What is durable. */
  readonly state: () => State
  /** Resolves when `state` holds everything that anybody was told is durable before the call, also by another manager. */
  readonly upToDate: () => Promise<void>
  /**
   * Decides what `plan` asks for on the newest state and resolves when its events are durable; all of them in one log
   * entry, so that a crash leaves all or none. It resolves with the state right after them. Rejects with the decider's coded error, and then nothing has changed.
   */
  readonly commit: (plan: (state: State) => readonly Command[]) => Promise<State>
  /** The durable state now, and again after changes; states that were passed over quickly are left out. */
  readonly watch: (options: { readonly signal: AbortSignal }) => AsyncGenerator<State, void, void>
  /** For thousands who watch, each of them for news of its own. */
  readonly follow: Follow<State>
  /** The state as a snapshot holds it, together with the entry that it includes: `atLeast`, or a later one. */
  readonly snapshot: (atLeast: bigint) => Promise<Snapshot>
}

/** What makes a state of a log. */
export interface StoreRules<State, Command, Event> {
  readonly initial: State
  readonly decide: (state: State, commands: readonly Command[]) => readonly Event[]
  readonly evolve: (state: State, event: Event) => State
  /** The events of one commit as an entry; a plain list unless given. */
  readonly encode?: (events: readonly Event[]) => Uint8Array
  /** The state after such an entry. */
  readonly replay: (state: State, entry: Uint8Array) => State
  readonly restore: (snapshot: Uint8Array) => State
  readonly snapshotOf: (state: State, index: bigint, term: bigint) => Promise<Snapshot>
  /** What of a snapshot can be removed again, in bytes. */
  readonly sizeOf: (state: State) => number
}

const TERM = 1n

/** After so many entries the state is kept as a snapshot and the log before it is dropped. */
export const ENTRIES_PER_SNAPSHOT = 1_000n
/** The same after so many bytes of entries, so that a few large ones fill no disk. */
const BYTES_PER_SNAPSHOT: number = 16 * 1024 * 1024

/**
 * Whether it is time for the next snapshot. The entries since the last one have to take as much as it does, so that a snapshot adds the same to the cost of a
 * command however large the state is.
 */
const isSnapshotDue = (size: number, entries: bigint, bytes: number): boolean =>
  bytes >= size && (entries >= ENTRIES_PER_SNAPSHOT || bytes >= BYTES_PER_SNAPSHOT)

/**
 * The events of one commit as an entry.
 *
 * @throws RaftLogError `ENTRY_TOO_LARGE`, which costs this commit and no other.
 */
export function entryOf<Event>(
  events: readonly Event[],
  maxBytes: number,
  encode: (events: readonly Event[]) => Uint8Array = encodePlain,
): Uint8Array {
  const entry = encode(events)
  if (entry.length <= maxBytes) return entry
  throw new RaftLogError(
    'ENTRY_TOO_LARGE',
    `this would take ${entry.length} bytes in the log; ask for less at once, at most ${maxBytes} bytes`,
  )
}

/** @param onBroken - is told once, when a write failed: from then on the store gives what is durable and takes nothing more. */
export async function openLogStore<State, Command, Event>(
  log: SealedLog,
  { initial, decide, evolve, encode, replay, restore, snapshotOf, sizeOf }: StoreRules<State, Command, Event>,
  onBroken: (error: Error) => void = () => undefined,
): Promise<LogStore<State, Command>> {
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

  // Decisions are made on `ahead`, which runs in front of the disk, so that commands which arrive together share one
  // write. A write that fails ends the log for good, and with it whatever `ahead` had promised.
  let ahead = durable
  let lastWrite: Promise<unknown> = Promise.resolve()
  let broken: Error | null = null
  const sleepers = new Set<() => void>()
  const wakeAll = createWaker(sleepers)

  const fail = (thrown: unknown): void => {
    if (broken !== null) return
    broken = isFull(thrown)
      ? new ClusterError('DISK_FULL', 'the disk of the manager is full; make room and restart the manager', {
          cause: thrown,
        })
      : asError(thrown)
    onBroken(broken)
  }

  const publish = (state: State, index: bigint): void => {
    durable = state
    durableIndex = index
    wakeAll()
  }
  const snapshotNow = async (): Promise<Snapshot> => await snapshotOf(durable, durableIndex, TERM)

  const keepSnapshot = async (): Promise<void> => {
    // What was removed since then is to leave the disk before as much was written.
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
      // While the log changed its data key it was given one that reaches further.
      if ((log.snapshotAt?.index ?? 0n) < kept.index) throw error
    } finally {
      isKeeping = false
    }
  }

  return {
    state: () => durable,
    // Nobody else writes, and what was acknowledged was published before.
    upToDate: async () => {
      await Promise.resolve()
    },
    snapshot: async (atLeast) => {
      // The log has an entry a moment before it is applied here.
      if (durableIndex < atLeast) await lastWrite
      return await snapshotNow()
    },
    commit: async (plan) => {
      if (broken !== null) throw broken
      let events: readonly Event[]
      let entry: Uint8Array
      try {
        events = decide(ahead, plan(ahead))
        entry = entryOf(events, MAX_ENTRY_BYTES, encode)
      } catch (refusal) {
        // What it was refused for may not be durable yet, and then it never was.
        await lastWrite
        throw refusal
      }
      if (events.length > 0) {
        ahead = events.reduce(evolve, ahead)
        const reached = ahead
        const written = log.append([entry], { term: TERM })
        // When an earlier write failed nobody waits for this one any more.
        written.catch(() => undefined)
        const previous = lastWrite
        lastWrite = (async () => {
          await previous
          const { last } = await written.catch((error: unknown) => {
            fail(error)
            throw broken ?? error
          })
          bytesSince += entry.length
          publish(reached, last)
          // Beside the writes: a log that changes its data key waits for them and lets no snapshot in between.
          keepSnapshot().catch(fail)
        })()
      }
      // Also a command that changed nothing waits: what it saw may not be durable yet.
      await lastWrite
      return durable
    },
    watch: createWatch(() => durable, sleepers),
    follow: createFollow(() => durable, sleepers),
  }
}
