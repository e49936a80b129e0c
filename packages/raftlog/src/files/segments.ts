import type { ChainPlace } from '../anchor/chain-place.ts'
import type { Entry, Position, Snapshot } from '../entry.ts'
import type { NextKey } from '../keys/log-keys.ts'
import type { Segment } from './directory-scan.ts'
import type { LogContext } from './log-context.ts'
import { takeNextFiles } from './next-files.ts'
import { type ReplayRange, reaches, replay } from './replay.ts'
import { removeResealed, writeResealed } from './reseal.ts'
import { described } from './segment-file.ts'
import { type SegmentsStart, type SegmentWriter, segmentWriter } from './segment-writer.ts'
import { spareFiles } from './spare-files.ts'

/** The segment files of an open log. The caller must not run two of the methods that write at the same time. */
export interface Segments extends SegmentWriter {
  /** Returns the index of the first entry that can be read. Without entries, returns the last index plus one. */
  readonly firstIndex: () => bigint
  /** Returns the index and term of the last durable entry. */
  readonly last: () => Position
  /** Returns the position and tag at the end of the last durable frame. */
  readonly place: () => ChainPlace
  /** Reads a range of the entries that are durable at the time of the call. */
  readonly read: (range: ReplayRange) => AsyncGenerator<readonly Entry[], void, void>
  /**
   * Encrypts a snapshot, and all entries from the index `from` on, with the next data key. Then it saves that key, and
   * removes all files under earlier keys.
   *
   * @returns Null on success. If it fails and the log is unchanged, it returns the error as `refusal`. It rejects if it
   *   is unknown which key is stored.
   */
  readonly reseal: (
    key: NextKey,
    snapshot: Snapshot | null,
    from: bigint,
  ) => Promise<{ readonly refusal: unknown } | null>
  /**
   * Removes the segments for which `unwanted` returns true, except the newest. `reach` is the index after the segment's
   * last valid entry.
   */
  readonly drop: (unwanted: (segment: Segment, reach: bigint) => boolean) => Promise<void>
  readonly close: () => Promise<void>
}

const least = (segments: readonly Segment[], otherwise: bigint): bigint =>
  segments.reduce((first, { header }) => (header.index < first ? header.index : first), otherwise)

export function openSegments(log: LogContext, start: SegmentsStart, segmentBytes: number): Segments {
  const spares = spareFiles(log)
  const whole = segmentWriter(log, start, spares, segmentBytes)
  const { active, lastTag, enter, unlist, ...writer } = whole
  const { list, terms } = writer

  const held = async function* (
    batches: AsyncGenerator<readonly Entry[], void, void>,
  ): AsyncGenerator<readonly Entry[], void, void> {
    const release = spares.hold()
    try {
      yield* batches
    } finally {
      release()
    }
  }

  return {
    ...writer,
    firstIndex: () => least(list(), terms.last().index + 1n),
    last: terms.last,
    place: () => {
      const newest = list().at(-1)
      return {
        sequence: newest?.header.sequence ?? 0n,
        offset: newest?.sizeBytes ?? 0,
        ...terms.last(),
        tag: lastTag(),
      }
    },
    read: (range) => held(replay(log, list(), range)),
    reseal: async (key, snapshot, from) => {
      const sealed = await writeResealed(log, whole, key, snapshot, from).catch((refusal: unknown) => ({ refusal }))
      if ('refusal' in sealed) return sealed
      try {
        // Saving the key ring is the commit point: its key decides which files belong to the log.
        const refused = await key.save()
        if (refused !== null) {
          await removeResealed(log, sealed, snapshot)
          return refused
        }
        await takeNextFiles(log)
        await active()?.close()
        for (const file of sealed.slice(0, -1)) await file.close()
      } catch (error) {
        for (const file of sealed) await file.close().catch(() => undefined)
        throw error
      }
      const before = sealed.slice(0, -1).map(described)
      for (const last of sealed.slice(-1)) enter(last, before, last.header.index > terms.last().index)
      await spares.drop([])
      return null
    },
    drop: async (unwanted) => {
      const all = list()
      const reach = reaches(all, terms.last().index)
      const gone = new Set(
        all.filter((segment, at) => at < all.length - 1 && unwanted(segment, (reach[at] ?? 0n) + 1n)),
      )
      unlist(gone)
      await spares.drop([...gone])
    },
    close: async () => {
      await active()?.close()
      await spares.clear()
    },
  }
}
