// Saves and installs the snapshots of an open log. An older snapshot or segment is removed only after the snapshot that
// replaces it is durable under its final name.

import { checkCompaction, checkSnapshot, withTrueTerm } from '@leastwise/raftlog/contract/append-rules.ts'
import type { SealedLog } from '@leastwise/raftlog/contract/sealed-log.ts'
import type { Position, Snapshot } from '@leastwise/raftlog/entry.ts'
import type { HardState } from '@leastwise/raftlog/format/hard-state.ts'
import type { CommitLoop } from '../files/commit-loop.ts'
import { snapshotName } from '../files/file-names.ts'
import type { LogContext } from '../files/log-context.ts'
import type { SealedFile } from '../files/sealed-file.ts'
import type { Segments } from '../files/segments.ts'
import { publishSnapshot, sealSnapshot, writeSnapshot } from '../files/snapshot-file.ts'

/** The newest durable snapshot. */
export interface KeptSnapshot {
  readonly at: Position
  /** The sequence number of the segment that was begun for this snapshot. That segment must not be removed. */
  readonly baseSequence: bigint
}

/** The snapshot file of an open log. The caller must not run two of the methods that write at the same time. */
export interface LogSnapshots {
  readonly kept: () => KeptSnapshot | null
  /** Returns the position of the newest snapshot. */
  readonly at: () => Position | null
  /** Returns the last index that a snapshot covers. A snapshot that is still being written counts too. */
  readonly covered: () => bigint
  /** Prevents appends from replacing entries up to this index. */
  readonly cover: (index: bigint) => void
  /** Takes over a snapshot that a change of the data key has written. */
  readonly keep: (snapshot: KeptSnapshot) => void
  readonly save: SealedLog['saveSnapshot']
  /** Replaces all entries and the hard state with a snapshot. Call it between two frames. */
  readonly replaceLog: (snapshot: Snapshot, state: HardState | null) => Promise<void>
  /** Removes the segments that end at `upTo` or earlier, except the snapshot's base segment and later ones. */
  readonly compact: SealedLog['compact']
}

export function logSnapshots(
  log: LogContext,
  segments: Segments,
  loop: Pick<CommitLoop, 'exclusive'>,
  snapshotAtOpening: KeptSnapshot | null,
): LogSnapshots {
  let keptSnapshot = snapshotAtOpening
  let covered = snapshotAtOpening?.at.index ?? 0n

  const save: SealedLog['saveSnapshot'] = async (givenSnapshot) => {
    const checkPosition = (): void => {
      const last = segments.last()
      checkSnapshot(givenSnapshot, keptSnapshot?.at.index ?? 1n, last.index, last.term)
    }
    checkPosition()
    covered = givenSnapshot.index
    const baseSegment = await loop.exclusive(segments.roll)
    const snapshot = withTrueTerm(givenSnapshot, segments.terms.at(givenSnapshot.index))
    let file: SealedFile
    try {
      // Check again, because an append that was queued earlier may have replaced entries.
      checkPosition()
      file = await sealSnapshot(log, snapshot, baseSegment)
    } catch (error) {
      // The snapshot file does not have its final name yet. So the log continues as if there had been no call.
      covered = keptSnapshot?.at.index ?? 0n
      throw error
    }
    const publish = async (): Promise<void> => {
      await publishSnapshot(file)
      const formerSnapshot = keptSnapshot
      keptSnapshot = { at: { index: snapshot.index, term: snapshot.term }, baseSequence: baseSegment.sequence }
      // The removal is not synced. If a crash brings the old snapshot back, the next opening of the log removes it.
      if (formerSnapshot !== null && formerSnapshot.at.index !== snapshot.index)
        await log.files.remove(snapshotName(formerSnapshot.at.index))
    }
    // Runs between two frames, so that a failure stops the log. After a failure it is unknown which snapshots the
    // directory lists.
    await loop.exclusive(publish).catch(async (error: unknown) => {
      await file.discard().catch(() => undefined)
      throw error
    })
  }

  return {
    kept: () => keptSnapshot,
    at: () => keptSnapshot?.at ?? null,
    covered: () => covered,
    cover: (index) => {
      covered = index
    },
    keep: (snapshot) => {
      keptSnapshot = snapshot
    },
    save,
    replaceLog: async (snapshot, state) => {
      const { index, term } = snapshot
      const formerSnapshot = keptSnapshot
      const obsoleteSegments = await segments.restart({ index, term }, state, async (baseSegment) => {
        await writeSnapshot(log, snapshot, baseSegment)
        keptSnapshot = { at: { index, term }, baseSequence: baseSegment.sequence }
      })
      for (const segment of obsoleteSegments) await log.files.remove(segment.name)
      if (formerSnapshot !== null) await log.files.remove(snapshotName(formerSnapshot.at.index))
      await log.files.syncDirectory()
    },
    compact: async (upTo) => {
      checkCompaction(upTo, keptSnapshot?.at.index ?? 0n)
      const baseSequence = keptSnapshot?.baseSequence ?? 0n
      await loop.exclusive(async () => {
        await segments.drop((segment, endIndex) => endIndex <= upTo + 1n && segment.header.sequence < baseSequence)
      })
    },
  }
}
