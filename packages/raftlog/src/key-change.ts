import { checkSnapshot, settledIndex } from './append-rules.ts'
import type { CommitLoop } from './commit-loop.ts'
import type { Position, Snapshot } from './entry.ts'
import type { LogContext } from './files/log-context.ts'
import type { Segments } from './files/segments.ts'
import type { KeyWrapper } from './ports.ts'

/** The newest snapshot, and the segment that it names: that one must stay. */
export interface KeptSnapshot {
  readonly at: Position
  readonly anchor: bigint
}

/** What of an open log a change of its data key goes through. */
export interface KeyChangeParts {
  readonly log: LogContext
  readonly segments: Segments
  readonly loop: Pick<CommitLoop, 'exclusive'>
  readonly checkWritable: () => void
  readonly snapshot: {
    readonly kept: () => KeptSnapshot | null
    /** Up to which index nothing may be replaced from now on. */
    readonly cover: (index: bigint) => void
    readonly keep: (snapshot: KeptSnapshot) => void
  }
}

/** How the data key is changed. */
export interface KeyChangeOptions {
  readonly wrapper?: KeyWrapper
  readonly signal?: AbortSignal | undefined
  /** Entries that the snapshot covers stay as well. */
  readonly isWhole?: true
}

/** Reseals all live data under a new data key, and keeps only that key. `wrapper`, if given, wraps it. */
export const keyChange =
  ({ log, segments, loop, checkWritable, snapshot: { kept, cover, keep } }: KeyChangeParts) =>
  async (
    snapshotFor: (atLeast: bigint) => Promise<Snapshot | null>,
    { wrapper, signal, isWhole }: KeyChangeOptions,
  ): Promise<void> => {
    checkWritable()
    signal?.throwIfAborted()
    // What a Raft host has not committed may still be replaced, so no snapshot may hold it.
    const atLeast = await loop.exclusive(() =>
      Promise.resolve(settledIndex(segments.last(), segments.state(), kept()?.at ?? null)),
    )
    const made = await snapshotFor(atLeast)
    signal?.throwIfAborted()
    const checkMade = (): void => {
      const last = segments.last()
      if (made !== null) checkSnapshot(made, kept()?.at.index ?? 1n, last.index, last.term)
    }
    checkMade()
    const key = await log.keys.next(wrapper)
    try {
      if (made !== null) cover(made.index)
      const refused = await loop.exclusive(async () => {
        try {
          // What was queued before may have replaced entries.
          checkMade()
        } catch (refusal) {
          return { refusal }
        }
        const first = isWhole === true || made === null ? segments.firstIndex() : made.index + 1n
        const outcome = await segments.reseal(key, made, first)
        if (outcome === null && made !== null) {
          const { index, term } = made
          keep({ at: { index, term }, anchor: segments.list().at(-1)?.header.sequence ?? 0n })
        }
        return outcome
      })
      if (refused !== null) throw refused.refusal
    } finally {
      cover(kept()?.at.index ?? 0n)
      key.wipe()
    }
  }
