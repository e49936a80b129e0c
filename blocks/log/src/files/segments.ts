// A log is a chain of segment files. `segment-writer.ts` writes at its end. This file adds the calls that concern the
// whole chain: reading it, encrypting it with a new data key, and removing the segments that a snapshot covers.

import type { Entry, Position, Snapshot } from '@leastwise/raftlog/entry.ts'
import type { ChainPlace } from '../anchor/chain-place.ts'
import type { NextKey } from '../keys/log-keys.ts'
import type { Segment } from './directory-scan.ts'
import type { LogContext } from './log-context.ts'
import { takeNextFiles } from './next-files.ts'
import { type ReplayRange, reaches, replay } from './replay.ts'
import { removeResealed, writeResealed } from './reseal.ts'
import { segmentOf } from './segment-file.ts'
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
   * Removes the segments for which `isObsolete` returns true, except the newest. `endIndex` is the index after the
   * segment's last valid entry.
   */
  readonly drop: (isObsolete: (segment: Segment, endIndex: bigint) => boolean) => Promise<void>
  readonly close: () => Promise<void>
}

const lowestIndex = (segments: readonly Segment[], nextIndex: bigint): bigint =>
  segments.reduce((lowest, { header }) => (header.index < lowest ? header.index : lowest), nextIndex)

export function openSegments(log: LogContext, start: SegmentsStart, segmentBytes: number): Segments {
  const spares = spareFiles(log)
  const fullWriter = segmentWriter(log, start, spares, segmentBytes)
  const { active, lastTag, enter, unlist, ...writer } = fullWriter
  const { list, terms } = writer

  /** No segment file is overwritten while these batches are read. */
  const withoutReuse = async function* (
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
    firstIndex: () => lowestIndex(list(), terms.last().index + 1n),
    last: terms.last,
    place: () => {
      const newestSegment = list().at(-1)
      return {
        sequence: newestSegment?.header.sequence ?? 0n,
        offset: newestSegment?.sizeBytes ?? 0,
        ...terms.last(),
        tag: lastTag(),
      }
    },
    read: (range) => withoutReuse(replay(log, list(), range)),
    reseal: async (key, snapshot, from) => {
      const resealedFiles = await writeResealed(log, fullWriter, key, snapshot, from).catch((refusal: unknown) => ({
        refusal,
      }))
      if ('refusal' in resealedFiles) return resealedFiles
      try {
        // Saving the key ring is the commit point: its key decides which files belong to the log.
        const refused = await key.save()
        if (refused !== null) {
          await removeResealed(log, resealedFiles, snapshot)
          return refused
        }
        // The new files now take the place of those under the former key.
        await takeNextFiles(log)
        await active()?.close()
        for (const file of resealedFiles.slice(0, -1)) await file.close()
      } catch (error) {
        for (const file of resealedFiles) await file.close().catch(() => undefined)
        throw error
      }
      const earlierSegments = resealedFiles.slice(0, -1).map(segmentOf)
      const newestFile = resealedFiles.at(-1)
      if (newestFile !== undefined) {
        const isBlank = newestFile.header.index > terms.last().index
        enter(newestFile, earlierSegments, isBlank)
      }
      // This removes the spare files, which still have data under the former key.
      await spares.drop([])
      return null
    },
    drop: async (isObsolete) => {
      const segments = list()
      const lastIndices = reaches(segments, terms.last().index)
      const olderSegments = segments.slice(0, -1)
      const obsoleteSegments = olderSegments.filter((segment, position) => {
        const endIndex = (lastIndices[position] ?? 0n) + 1n
        return isObsolete(segment, endIndex)
      })
      unlist(new Set(obsoleteSegments))
      // A Raft node compacts to get rid of entries, such as a removed secret. A spare file would keep them readable.
      const isRaftLog = writer.state() !== null
      await spares.drop(obsoleteSegments, isRaftLog)
    },
    close: async () => {
      await active()?.close()
      await spares.clear()
    },
  }
}
