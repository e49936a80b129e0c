import { formatHex } from '@leastwise/base'
import type { ChainPlace } from '../anchor/chain-place.ts'
import type { Commit } from '../commit-loop.ts'
import type { Entry, Position, Snapshot } from '../entry.ts'
import { FILE_KIND } from '../format/file-header.ts'
import { nextName, segmentName, snapshotName } from '../format/file-names.ts'
import { FRAME_TYPE } from '../format/frame.ts'
import { encodeHardState, type HardState } from '../format/hard-state.ts'
import type { NextKey } from '../keys/log-keys.ts'
import type { TermRuns } from '../term-runs.ts'
import type { ScannedLog, Segment } from './directory-scan.ts'
import type { LogContext } from './log-context.ts'
import { takeNextFiles } from './next-files.ts'
import { type ReplayRange, reaches, replay } from './replay.ts'
import { framesOf } from './reseal.ts'
import { createSealedFile, type SealedFile } from './sealed-file.ts'
import { publishSnapshot, type SnapshotBase, sealSnapshot } from './snapshot-file.ts'
import { spareFiles } from './spare-files.ts'

/** The initial state for {@link openSegments}, usually from the scan of the log's directory. */
export type SegmentsStart = Pick<ScannedLog, 'segments' | 'terms' | 'state' | 'lastTag'>

/** The maximum number of frames per file key: far below the limit of AES-GCM, and far above a usual segment. */
const MAX_FRAMES = 1 << 20

/** The segment files of an open log. The caller must not run two of the methods that write at the same time. */
export interface Segments {
  readonly list: () => readonly Segment[]
  /** Returns the index of the first entry that can be read. Without entries, returns the last index plus one. */
  readonly firstIndex: () => bigint
  /** Returns the index and term of the last durable entry. */
  readonly last: () => Position
  /** Returns the position and tag at the end of the last durable frame. */
  readonly place: () => ChainPlace
  /** The terms of the durable entries, from the newest snapshot on. */
  readonly terms: TermRuns
  /** Reads a range of the entries that are durable at the time of the call. */
  readonly read: (range: ReplayRange) => AsyncGenerator<readonly Entry[], void, void>
  /** Returns the last durable hard state, or null. */
  readonly state: () => HardState | null
  /**
   * Writes one frame, and resolves when it is durable. It starts a new segment at the first write after the log was
   * opened, when the segment is full, and when the frame replaces existing entries. In the last case, the new segment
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
  /**
   * Writes the end frame into the active segment. After that, damage to the last entries cannot be mistaken for a write
   * that a crash has interrupted.
   */
  readonly end: () => Promise<void>
  readonly close: () => Promise<void>
}

const least = (segments: readonly Segment[], otherwise: bigint): bigint =>
  segments.reduce((first, { header }) => (header.index < first ? header.index : first), otherwise)

export function openSegments(log: LogContext, start: SegmentsStart, segmentBytes: number): Segments {
  const { terms } = start
  const spares = spareFiles(log)
  let older = [...start.segments]
  let active: SealedFile | null = null
  let isBlank = false
  let { lastTag, state } = start

  const described = (file: SealedFile): Segment => ({
    name: file.name,
    header: file.header,
    keyId: formatHex(file.header.keyId),
    sizeBytes: file.sizeBytes(),
  })
  const list = (): readonly Segment[] => (active === null ? older : [...older, described(active)])
  const write = async (file: SealedFile, { index, term, count, body, state: sent }: Commit) => {
    await file.write({ type: sent === null ? FRAME_TYPE.entries : FRAME_TYPE.state, count, index, term }, body)
  }

  /**
   * Creates the next segment and gives it its final name. The segment starts with a copy of the hard state, so that
   * older segments can be removed.
   */
  const publish = async (
    kind: 1 | 3,
    from: Position,
    more: { readonly begin?: HardState | null; readonly write?: (file: SealedFile) => Promise<void> } = {},
  ): Promise<SealedFile> => {
    const sequence = (list().at(-1)?.header.sequence ?? 0n) + 1n
    const index = from.index + 1n
    const wanted = { kind, sequence, index, term: from.term, previous: lastTag }
    const { begin = state } = more
    const file = await createSealedFile(log, segmentName(sequence), wanted, spares.take())
    try {
      if (begin !== null) {
        await write(file, { index, term: from.term, count: 0, body: encodeHardState(begin), state: begin })
      }
      await more.write?.(file)
      // Only the last segment may have bytes after its frames, even if they are zeros.
      await active?.cutAhead()
      await file.publish()
      await active?.close()
    } catch (error) {
      await file.close().catch(() => undefined)
      throw error
    }
    return file
  }
  const enter = (file: SealedFile, before: readonly Segment[], blank: boolean): SealedFile => {
    older = [...before]
    active = file
    isBlank = blank
    lastTag = file.tag()
    return file
  }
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
  const positionAt = (index: bigint): Position => ({ index, term: terms.at(index) ?? 0n })
  /**
   * Removes the files that were written for a data key that was not saved. If a file remains, the log never uses it.
   */
  const forget = async (files: readonly SealedFile[], snapshot: Snapshot | null): Promise<void> => {
    for (const file of files) await file.discard()
    for (const { name } of files) await log.files.remove(nextName(name))
    if (snapshot !== null) await log.files.remove(nextName(snapshotName(snapshot.index)))
  }
  const sealAnew = async (keys: NextKey, snapshot: Snapshot | null, first: bigint): Promise<readonly SealedFile[]> => {
    const under = { ...log, keys }
    const { index: end, term: lastTerm } = terms.last()
    const sealed: SealedFile[] = []
    const sealRange = async (from: bigint, to: bigint): Promise<SealedFile> => {
      const before = terms.at(from - 1n) ?? list().find(({ header }) => header.index === from)?.header.term ?? lastTerm
      const sequence = (sealed.at(-1) ?? list().at(-1))?.header.sequence ?? 0n
      const wanted = { kind: FILE_KIND.segment, index: from, term: before, previous: sealed.at(-1)?.tag() ?? lastTag }
      const file = await createSealedFile(under, segmentName(sequence + 1n), { ...wanted, sequence: sequence + 1n })
      sealed.push(file)
      if (state !== null)
        await write(file, { index: from, term: before, count: 0, body: encodeHardState(state), state })
      const batches = replay(log, list(), { from, to, signal: undefined })
      for await (const frame of framesOf(batches)) await write(file, { ...frame, state: null })
      await file.publish(nextName(file.name))
      return file
    }
    try {
      const behind = (snapshot?.index ?? 0n) + 1n
      // The base segment of a snapshot must start after the snapshot, so earlier entries get a segment of their own.
      if (first < behind) await sealRange(first, behind - 1n)
      const last = await sealRange(behind, end)
      if (snapshot !== null) {
        const anchor = { sequence: last.header.sequence, tag: last.header.tag }
        const covering = await sealSnapshot(under, snapshot, anchor)
        await publishSnapshot(covering, nextName(covering.name))
      }
      return sealed
    } catch (error) {
      await forget(sealed, snapshot).catch(() => undefined)
      throw error
    }
  }
  const committed = ({ index, term, count, state: sent }: Commit): void => {
    if (count > 0) terms.put(index, term, BigInt(count))
    state = sent ?? state
  }

  return {
    list,
    firstIndex: () => least(list(), terms.last().index + 1n),
    last: terms.last,
    place: () => {
      const newest = list().at(-1)
      return { sequence: newest?.header.sequence ?? 0n, offset: newest?.sizeBytes ?? 0, ...terms.last(), tag: lastTag }
    },
    terms,
    read: (range) => held(replay(log, list(), range)),
    state: () => state,
    commit: async (commit) => {
      const { index } = commit
      const { last } = terms
      if (index <= last().index) {
        const file = await publish(FILE_KIND.segment, positionAt(index - 1n), {
          begin: commit.state === null ? state : null,
          write: async (begun) => {
            await write(begun, commit)
          },
        })
        enter(file, list(), false)
        committed(commit)
        return
      }
      if (active === null || active.sizeBytes() >= segmentBytes || active.frames() >= MAX_FRAMES) {
        enter(await publish(FILE_KIND.segment, last()), list(), true)
      }
      if (active === null) return
      isBlank = false
      await write(active, commit)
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
      const file = await publish(FILE_KIND.restart, from, { begin })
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
    reseal: async (key, snapshot, from) => {
      const sealed = await sealAnew(key, snapshot, from).catch((refusal: unknown) => ({ refusal }))
      if ('refusal' in sealed) return sealed
      try {
        // Saving the key ring is the commit point: its key decides which files belong to the log.
        const refused = await key.save()
        if (refused !== null) {
          await forget(sealed, snapshot)
          return refused
        }
        await takeNextFiles(log)
        await active?.close()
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
        older.filter((segment, at) => at < all.length - 1 && unwanted(segment, (reach[at] ?? 0n) + 1n)),
      )
      older = older.filter((segment) => !gone.has(segment))
      await spares.drop([...gone])
    },
    end: async () => {
      if (active === null) return
      const { index, term } = terms.last()
      await active.write({ type: FRAME_TYPE.end, count: 0, index: index + 1n, term }, new Uint8Array(0))
      if (!(await active.cutAhead())) await active.sync()
      lastTag = active.tag()
    },
    close: async () => {
      await active?.close()
      await spares.clear()
    },
  }
}
