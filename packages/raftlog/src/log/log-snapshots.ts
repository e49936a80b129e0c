import { checkCompaction, checkSnapshot, withTrueTerm } from '../contract/append-rules.ts'
import type { SealedLog } from '../contract/sealed-log.ts'
import type { Position, Snapshot } from '../entry.ts'
import type { CommitLoop } from '../files/commit-loop.ts'
import type { LogContext } from '../files/log-context.ts'
import type { SealedFile } from '../files/sealed-file.ts'
import type { Segments } from '../files/segments.ts'
import { publishSnapshot, sealSnapshot, writeSnapshot } from '../files/snapshot-file.ts'
import { snapshotName } from '../format/file-names.ts'
import type { HardState } from '../format/hard-state.ts'

/**
 * The position of the newest snapshot. `anchor` is the sequence number of its base segment, which must not be removed.
 */
export interface KeptSnapshot {
  readonly at: Position
  readonly anchor: bigint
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
  found: KeptSnapshot | null,
): LogSnapshots {
  let kept = found
  let covered = found?.at.index ?? 0n

  const save: SealedLog['saveSnapshot'] = async (given) => {
    const checkIt = (): void => {
      const last = segments.last()
      checkSnapshot(given, kept?.at.index ?? 1n, last.index, last.term)
    }
    checkIt()
    covered = given.index
    const anchor = await loop.exclusive(segments.roll)
    const snapshot = withTrueTerm(given, segments.terms.at(given.index))
    let file: SealedFile
    try {
      // Check again, because an append that was queued earlier may have replaced entries.
      checkIt()
      file = await sealSnapshot(log, snapshot, anchor)
    } catch (error) {
      // The snapshot file does not have its final name yet. So the log continues as if there had been no call.
      covered = kept?.at.index ?? 0n
      throw error
    }
    const publish = async (): Promise<void> => {
      await publishSnapshot(file)
      const older = kept
      kept = { at: { index: snapshot.index, term: snapshot.term }, anchor: anchor.sequence }
      // The removal is not synced. If a crash brings the old snapshot back, the next opening of the log removes it.
      if (older !== null && older.at.index !== snapshot.index) await log.files.remove(snapshotName(older.at.index))
    }
    // Runs between two frames, so that a failure stops the log. After a failure it is unknown which snapshots the
    // directory lists.
    await loop.exclusive(publish).catch(async (error: unknown) => {
      await file.discard().catch(() => undefined)
      throw error
    })
  }

  return {
    kept: () => kept,
    at: () => kept?.at ?? null,
    covered: () => covered,
    cover: (index) => {
      covered = index
    },
    keep: (snapshot) => {
      kept = snapshot
    },
    save,
    replaceLog: async (snapshot, state) => {
      const { index, term } = snapshot
      const older = kept
      const gone = await segments.restart({ index, term }, state, async (anchor) => {
        await writeSnapshot(log, snapshot, anchor)
        kept = { at: { index, term }, anchor: anchor.sequence }
      })
      for (const segment of gone) await log.files.remove(segment.name)
      if (older !== null) await log.files.remove(snapshotName(older.at.index))
      await log.files.syncDirectory()
    },
    compact: async (upTo) => {
      checkCompaction(upTo, kept?.at.index ?? 0n)
      const anchor = kept?.anchor ?? 0n
      await loop.exclusive(async () => {
        await segments.drop((segment, reach) => reach <= upTo + 1n && segment.header.sequence < anchor)
      })
    },
  }
}
