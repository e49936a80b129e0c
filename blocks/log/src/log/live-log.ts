// Assembles the methods of an open log. Appends go through the commit loop. Snapshots, compactions and key changes take
// turns in the queue `maintain`, beside the appends. After a failed write, the log refuses all further writes.

import { createSerialQueue, lendFields } from '@leastwise/base'
import { closedLog } from '@leastwise/raftlog/contract/append-rules.ts'
import { copySnapshot } from '@leastwise/raftlog/contract/own-copies.ts'
import type { Repair, SealedLog } from '@leastwise/raftlog/contract/sealed-log.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { commitLoop } from '../files/commit-loop.ts'
import type { LogContext } from '../files/log-context.ts'
import type { Segments } from '../files/segments.ts'
import { readNewest } from '../files/snapshot-file.ts'
import { keyMethods } from './key-methods.ts'
import { logReads } from './log-reads.ts'
import { type KeptSnapshot, logSnapshots } from './log-snapshots.ts'
import { logWrites } from './log-writes.ts'

/** Options of {@link liveLog}. */
export interface LiveLogParts {
  readonly log: LogContext
  readonly segments: Segments
  readonly snapshot: KeptSnapshot | null
  /** The incomplete last write that the opening has cut off, if any. */
  readonly repair: Repair | null
  /** Yields to the event loop before a write, so that other appends can join it. */
  readonly turn: () => Promise<void>
  readonly unlock: () => Promise<void>
}

/** Implements {@link SealedLog} on verified segments. It validates the arguments of calls, and orders the calls. */
export function liveLog({ log, segments, snapshot: snapshotAtOpening, repair, turn, unlock }: LiveLogParts): SealedLog {
  const maintain = createSerialQueue()
  const loop = commitLoop({ nextIndex: segments.last().index + 1n, turn, commit: segments.commit })
  const snapshots = logSnapshots(log, segments, loop, snapshotAtOpening)
  let closing: Promise<void> | null = null

  const checkNotClosed = (): void => {
    if (closing !== null) throw closedLog()
  }
  const checkWritable = (): void => {
    checkNotClosed()
    const failure = loop.failure()
    if (failure !== null) throw failure
  }
  const parts = { log, segments, loop, snapshots, maintain, checkWritable }

  const writeEndFrame = async (): Promise<void> => {
    await segments.end().catch((error: unknown) => {
      // A program may remove the directory before it closes the log. `close` loses no entry then, so it succeeds.
      const isDirectoryGone = error instanceof RaftLogError && error.code === 'LOG_MISSING'
      if (!isDirectoryGone) throw error
    })
  }
  const drainAndRelease = async (): Promise<void> => {
    try {
      await maintain(loop.drained)
      if (loop.failure() === null) await writeEndFrame()
    } finally {
      log.keys.close()
      await segments.close().finally(unlock)
    }
  }
  const close = async (): Promise<void> => {
    closing ??= drainAndRelease()
    await closing
  }

  return {
    get firstIndex() {
      return segments.firstIndex()
    },
    get lastIndex() {
      return segments.last().index
    },
    get lastTerm() {
      return segments.last().term
    },
    get state() {
      return lendFields(segments.state())
    },
    get snapshotAt() {
      return lendFields(snapshots.at())
    },
    get rotating() {
      return log.keys.state().phase === 'rotating'
    },
    get hasPublicLock() {
      return log.keys.wrapper().isPublic === true
    },
    repair,
    ...logWrites(parts),
    ...logReads(segments, snapshots.at, checkNotClosed),
    ...keyMethods(parts),
    saveSnapshot: async (givenSnapshot) => {
      checkWritable()
      const snapshot = copySnapshot(givenSnapshot)
      await maintain(async () => {
        await snapshots.save(snapshot)
      }).finally(snapshot.wipe)
    },
    loadSnapshot: async () => {
      checkNotClosed()
      // This call bypasses the `maintain` queue. A running rotation may wait for a snapshot from the application, and
      // the application may call `loadSnapshot` to make that snapshot.
      return await readNewest(log, snapshots.at)
    },
    compact: async (upTo) => {
      checkWritable()
      await maintain(() => snapshots.compact(upTo))
    },
    close,
    [Symbol.asyncDispose]: close,
  }
}
