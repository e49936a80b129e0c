// Chooses the segment file for each frame, and flushes it. A stored frame is never changed: entries are replaced by a
// new segment. Each segment's header has the last tag of the one before it, so a reader notices a missing file.

import { formatHex } from '@leastwise/base'
import type { Position } from '@leastwise/raftlog/entry.ts'
import { FILE_KIND } from '@leastwise/raftlog/format/file-header.ts'
import type { HardState } from '@leastwise/raftlog/format/hard-state.ts'
import type { Commit } from './commit-loop.ts'
import type { ScannedLog, Segment } from './directory-scan.ts'
import { FRAME_TYPE } from './frame.ts'
import type { LogContext } from './log-context.ts'
import type { SealedFile } from './sealed-file.ts'
import { type FirstFrames, publishSegment, segmentOf, writeCommit } from './segment-file.ts'
import type { SnapshotBase } from './snapshot-file.ts'
import type { SpareFiles } from './spare-files.ts'
import type { TermRuns } from './term-runs.ts'

/** The initial state of the segments, usually from the scan of the log's directory. */
export type SegmentsStart = Pick<ScannedLog, 'segments' | 'terms' | 'state' | 'lastTag'>

/** The maximum number of frames per file key: far below the limit of AES-GCM, and far above a usual segment. */
const MAX_FRAMES = 1 << 20

/** Writes at the end of a log. The caller must not run two of the methods that write at the same time. */
export interface SegmentWriter {
  readonly list: () => readonly Segment[]
  /** The terms of the durable entries, from the newest snapshot on. */
  readonly terms: TermRuns
  /** Returns the last durable hard state, or null. */
  readonly state: () => HardState | null
  /**
   * Writes one frame, and resolves when it is durable. It starts a new segment at the first write after the log was
   * opened, when the segment is full, and when the frame replaces or drops entries. In the last case, the new segment
   * gets its final name only after the frame is in it, so the replacement is atomic.
   */
  readonly commit: (commit: Commit) => Promise<void>
  /**
   * Starts a new segment, and returns its sequence number and header tag. It keeps the newest segment instead if that
   * is empty, was created since the log was opened, and uses the current data key.
   */
  readonly roll: () => Promise<SnapshotBase>
  /**
   * Starts a segment that follows an installed snapshot at the position `from`. `writeSnapshot` must then make that
   * snapshot durable. From that moment, `state` is the hard state and all earlier segments are obsolete. Returns those
   * segments, which the caller removes.
   */
  readonly restart: (
    from: Position,
    state: HardState | null,
    writeSnapshot: (base: SnapshotBase) => Promise<void>,
  ) => Promise<readonly Segment[]>
  /**
   * Writes the end frame into the active segment, and begins an empty one. After that, neither damage to the last
   * entries nor a copy that lacks their end can be mistaken for a write that a crash has interrupted.
   */
  readonly end: () => Promise<void>
}

/** A {@link SegmentWriter}, with the calls that replace and remove its files. */
export interface OwnedSegmentWriter extends SegmentWriter {
  /** Returns the segment that is open for writing, or null before the first write. */
  readonly active: () => SealedFile | null
  /** Returns the tag at the end of the last durable frame. */
  readonly lastTag: () => Uint8Array<ArrayBuffer>
  /** Goes on writing in `file`, which follows the segments `earlierSegments`. `blank` says that it has no entries. */
  readonly enter: (file: SealedFile, earlierSegments: readonly Segment[], blank: boolean) => void
  /** Takes these closed segments out of the list. */
  readonly unlist: (obsoleteSegments: ReadonlySet<Segment>) => void
}

const isFull = (file: SealedFile, segmentBytes: number): boolean =>
  file.sizeBytes() >= segmentBytes || file.frames() >= MAX_FRAMES

/** Each segment must have the hard state. So the stored one is repeated, unless the commit brings a newer one. */
function framesOfReplacement(commit: Commit, storedState: HardState | null): FirstFrames {
  if (commit.state !== null) return { state: null, commit }
  // A truncation has no frame of its own: the header of the new segment says where the log goes on.
  if (commit.count === 0) return { state: storedState }
  return { state: storedState, commit }
}

async function writeEndFrame(file: SealedFile, { index, term }: Position): Promise<void> {
  await file.write({ type: FRAME_TYPE.end, count: 0, index: index + 1n, term }, new Uint8Array(0))
  const isFlushedByCut = await file.cutAhead()
  if (!isFlushedByCut) await file.sync()
}

export function segmentWriter(
  log: LogContext,
  start: SegmentsStart,
  spares: SpareFiles,
  segmentBytes: number,
): OwnedSegmentWriter {
  const { terms } = start
  let closedSegments = [...start.segments]
  let active: SealedFile | null = null
  /** Whether the active segment has no entries yet. */
  let isBlank = false
  let { lastTag, state } = start

  const list = (): readonly Segment[] => (active === null ? closedSegments : [...closedSegments, segmentOf(active)])
  const publishNextSegment = (
    kind: 1 | 3,
    from: Position,
    firstFrames: FirstFrames = { state },
  ): Promise<SealedFile> => {
    const sequence = (list().at(-1)?.header.sequence ?? 0n) + 1n
    const headerFields = { kind, sequence, index: from.index + 1n, term: from.term, previous: lastTag }
    return publishSegment(log, headerFields, firstFrames, active, spares.take())
  }
  const enter = (file: SealedFile, earlierSegments: readonly Segment[], blank: boolean): SealedFile => {
    closedSegments = [...earlierSegments]
    active = file
    isBlank = blank
    lastTag = file.tag()
    return file
  }
  const beginBlankSegment = async (): Promise<SealedFile> => {
    const file = await publishNextSegment(FILE_KIND.segment, terms.last())
    return enter(file, list(), true)
  }
  const noteDurable = (commit: Commit): void => {
    const changesEntries = commit.count > 0 || commit.index <= terms.last().index
    if (changesEntries) terms.put(commit.index, commit.term, BigInt(commit.count))
    state = commit.state ?? state
  }

  const replaceEntries = async (commit: Commit): Promise<void> => {
    const lastKeptIndex = commit.index - 1n
    const lastKept = { index: lastKeptIndex, term: terms.at(lastKeptIndex) ?? 0n }
    const file = await publishNextSegment(FILE_KIND.segment, lastKept, framesOfReplacement(commit, state))
    enter(file, list(), false)
    noteDurable(commit)
  }
  const appendFrame = async (commit: Commit): Promise<void> => {
    const file = active === null || isFull(active, segmentBytes) ? await beginBlankSegment() : active
    isBlank = false
    await writeCommit(file, commit)
    await file.fillAhead()
    await file.sync()
    lastTag = file.tag()
    noteDurable(commit)
  }

  return {
    list,
    terms,
    state: () => state,
    active: () => active,
    lastTag: () => lastTag,
    enter,
    unlist: (obsoleteSegments) => {
      closedSegments = closedSegments.filter((segment) => !obsoleteSegments.has(segment))
    },
    commit: (commit) => (commit.index <= terms.last().index ? replaceEntries(commit) : appendFrame(commit)),
    roll: async () => {
      const file = active
      const isReusable = file !== null && isBlank && formatHex(file.header.keyId) === log.keys.writeKeyId()
      const { header } = isReusable ? file : await beginBlankSegment()
      return { sequence: header.sequence, tag: header.tag }
    },
    restart: async (from, nextState, writeSnapshot) => {
      const file = await publishNextSegment(FILE_KIND.restart, from, { state: nextState })
      try {
        await writeSnapshot({ sequence: file.header.sequence, tag: file.header.tag })
      } catch (error) {
        await file.close().catch(() => undefined)
        throw error
      }
      const obsoleteSegments = list()
      enter(file, [], true)
      terms.reset(from)
      state = nextState
      return obsoleteSegments
    },
    end: async () => {
      if (active === null) return
      await writeEndFrame(active, terms.last())
      lastTag = active.tag()
      // Only the last segment may lack its end. No entry depends on the new one, so a full disk is no failure here.
      const hasContent = !isBlank || state !== null
      if (hasContent) await beginBlankSegment().catch(() => undefined)
    },
  }
}
