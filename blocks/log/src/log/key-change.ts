import { checkSnapshot, settledIndex, withTrueTerm } from '@leastwise/raftlog/contract/append-rules.ts'
import type { Snapshot } from '@leastwise/raftlog/entry.ts'
import type { KeyWrapper } from '@leastwise/raftlog/ports.ts'
import type { OpenLogParts } from './open-log-parts.ts'

/** Options of a change of the data key. */
export interface KeyChangeOptions {
  readonly wrapper?: KeyWrapper
  readonly signal?: AbortSignal | undefined
  /** If true, the entries that the snapshot covers are encrypted again too. Otherwise they are dropped. */
  readonly isWhole?: true
}

/**
 * Returns a function that changes the data key of a log. That function encrypts all live data with a new key, and then
 * replaces the old key. `wrapper`, if given, becomes the log's key wrapper.
 */
export const keyChange =
  ({ log, segments, loop, checkWritable, snapshots: { kept, cover, keep } }: OpenLogParts) =>
  async (
    snapshotFor: (atLeast: bigint) => Promise<Snapshot | null>,
    { wrapper, signal, isWhole }: KeyChangeOptions,
  ): Promise<void> => {
    checkWritable()
    signal?.throwIfAborted()
    // Raft may still replace uncommitted entries, so the snapshot must not include them.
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
          // Check again, because an append that was queued earlier may have replaced entries.
          checkMade()
        } catch (refusal) {
          return { refusal }
        }
        const first = isWhole === true || made === null ? segments.firstIndex() : made.index + 1n
        const snapshot = made === null ? null : withTrueTerm(made, segments.terms.at(made.index))
        const outcome = await segments.reseal(key, snapshot, first)
        if (outcome === null && snapshot !== null) {
          const { index, term } = snapshot
          keep({ at: { index, term }, baseSequence: segments.list().at(-1)?.header.sequence ?? 0n })
        }
        return outcome
      })
      if (refused !== null) throw refused.refusal
    } finally {
      cover(kept()?.at.index ?? 0n)
      key.wipe()
    }
  }
