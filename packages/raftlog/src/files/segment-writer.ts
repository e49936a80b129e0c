import { formatHex } from '@leastwise/base'
import type { Position } from '../entry.ts'
import { FILE_KIND } from '../format/file-header.ts'
import { FRAME_TYPE } from '../format/frame.ts'
import type { HardState } from '../format/hard-state.ts'
import type { Commit } from './commit-loop.ts'
import type { ScannedLog, Segment } from './directory-scan.ts'
import type { LogContext } from './log-context.ts'
import type { SealedFile } from './sealed-file.ts'
import { described, type FirstFrames, publishSegment, writeCommit } from './segment-file.ts'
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
   * Starts a segment that follows an installed snapshot at the position `from`. `keep` must then make that snapshot
   * durable. From that moment, `state` is the hard state and all earlier segments are obsolete. Returns those segments,
   * which the caller removes.
   */
  readonly restart: (
    from: Position,
    state: HardState | null,
    keep: (base: SnapshotBase) => Promise<void>,
  ) => Promise<readonly Segment[]>
  /**
   * Writes the end frame into the active segment. After that, damage to the last entries cannot be mistaken for a write
   * that a crash has interrupted.
   */
  readonly end: () => Promise<void>
}

/** A {@link SegmentWriter}, with the calls that replace and remove its files. */
export interface OwnedSegmentWriter extends SegmentWriter {
  /** Returns the segment that is open for writing, or null before the first write. */
  readonly active: () => SealedFile | null
  /** Returns the tag at the end of the last durable frame. */
  readonly lastTag: () => Uint8Array<ArrayBuffer>
  /** Goes on writing in `file`, which follows the segments `before`. `blank` says that it has no entries. */
  readonly enter: (file: SealedFile, before: readonly Segment[], blank: boolean) => void
  /** Takes these closed segments out of the list. */
  readonly unlist: (gone: ReadonlySet<Segment>) => void
}

export function segmentWriter(
  log: LogContext,
  start: SegmentsStart,
  spares: SpareFiles,
  segmentBytes: number,
): OwnedSegmentWriter {
  const { terms } = start
  let older = [...start.segments]
  let active: SealedFile | null = null
  let isBlank = false
  let { lastTag, state } = start

  const list = (): readonly Segment[] => (active === null ? older : [...older, described(active)])
  const publish = (kind: 1 | 3, from: Position, first: FirstFrames = { state }): Promise<SealedFile> => {
    const sequence = (list().at(-1)?.header.sequence ?? 0n) + 1n
    const wanted = { kind, sequence, index: from.index + 1n, term: from.term, previous: lastTag }
    return publishSegment(log, wanted, first, active, spares.take())
  }
  const enter = (file: SealedFile, before: readonly Segment[], blank: boolean): SealedFile => {
    older = [...before]
    active = file
    isBlank = blank
    lastTag = file.tag()
    return file
  }
  const positionAt = (index: bigint): Position => ({ index, term: terms.at(index) ?? 0n })
  const committed = ({ index, term, count, state: sent }: Commit): void => {
    if (count > 0 || index <= terms.last().index) terms.put(index, term, BigInt(count))
    state = sent ?? state
  }

  return {
    list,
    terms,
    state: () => state,
    active: () => active,
    lastTag: () => lastTag,
    enter,
    unlist: (gone) => {
      older = older.filter((segment) => !gone.has(segment))
    },
    commit: async (commit) => {
      const { index } = commit
      const { last } = terms
      if (index <= last().index) {
        // A truncation has no frame of its own: the header of the new segment says where the log goes on.
        const isEmpty = commit.count === 0 && commit.state === null
        const first = { state: commit.state === null ? state : null, ...(isEmpty ? {} : { commit }) }
        const file = await publish(FILE_KIND.segment, positionAt(index - 1n), first)
        enter(file, list(), false)
        committed(commit)
        return
      }
      if (active === null || active.sizeBytes() >= segmentBytes || active.frames() >= MAX_FRAMES) {
        enter(await publish(FILE_KIND.segment, last()), list(), true)
      }
      if (active === null) return
      isBlank = false
      await writeCommit(active, commit)
      await active.fillAhead()
      await active.sync()
      lastTag = active.tag()
      committed(commit)
    },
    roll: async () => {
      const fits = active !== null && isBlank && formatHex(active.header.keyId) === log.keys.writeKeyId()
      const { header } =
        fits && active !== null ? active : enter(await publish(FILE_KIND.segment, terms.last()), list(), true)
      return { sequence: header.sequence, tag: header.tag }
    },
    restart: async (from, begin, keep) => {
      const file = await publish(FILE_KIND.restart, from, { state: begin })
      try {
        await keep({ sequence: file.header.sequence, tag: file.header.tag })
      } catch (error) {
        await file.close().catch(() => undefined)
        throw error
      }
      const gone = list()
      enter(file, [], true)
      terms.reset(from)
      state = begin
      return gone
    },
    end: async () => {
      if (active === null) return
      const { index, term } = terms.last()
      await active.write({ type: FRAME_TYPE.end, count: 0, index: index + 1n, term }, new Uint8Array(0))
      if (!(await active.cutAhead())) await active.sync()
      lastTag = active.tag()
    },
  }
}
