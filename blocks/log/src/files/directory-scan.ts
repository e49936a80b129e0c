import { equalBytes, formatHex } from '@leastwise/base'
import type { Repair } from '@leastwise/raftlog/contract/sealed-log.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { type DecodedHeader, FILE_KIND, TAG_BYTES } from '@leastwise/raftlog/format/file-header.ts'
import type { HardState } from '@leastwise/raftlog/format/hard-state.ts'
import type { ChainWatch } from '../anchor/chain-place.ts'
import { parseFileName, segmentName, snapshotName } from './file-names.ts'
import { brokenFrame } from './frame-walk.ts'
import { type LogContext, openProven } from './log-context.ts'
import { type SegmentWalk, segmentWalk } from './segment-walk.ts'
import { type TermRuns, termRuns } from './term-runs.ts'
import { tailAt } from './torn-tail.ts'

// Specification: opening of a log
// - 1: Take the snapshot with the highest index, if there is one. Verify its header.
// - 2: Take the segments backwards from the highest sequence, until a number is missing or one is a restart. Verify
//   their headers. Each file must be of the expected cluster, log, kind and number.
// - 3: A restart at the end that belongs to no snapshot (the newest one names an earlier segment, or there is none) is
//   an installation that a crash interrupted. If it has no entries, leave it out and take what was before it. If it has
//   entries, its snapshot is missing: `LOG_GAP`.
// - 4: One of the segments must begin at most one entry after the snapshot, or at entry 1 without one. Otherwise
//   `LOG_GAP`. The snapshot's base segment must be among them, with the header tag that the snapshot names, and begin
//   after the snapshot's index.
// - 5: Read from the segment with the first entry after the snapshot, or from the base segment if that is earlier, to
//   the end. Indices have no gaps, and terms never fall inside a segment. Each segment begins with the last tag of the
//   one before, and with the next index and the same term, or with an earlier index. Older segments are verified in the
//   same way when they are read.
// - 6: In the last segment only, bytes that are no good frame can be zeros ahead, the rest of an older file, or [an
//   unfinished write](#unfinished-write-or-damage). Cut them off and sync.
// - 7: Only now remove the obsolete files: temporary files, older snapshots, segments before a missing number.
// - recovery: After a failed flush, or when the process was killed, a writer copies the last segment to a new file and
//   flushes that. Linux reports a failed flush only once.

/** One segment file of an open log. */
export interface Segment {
  readonly name: string
  readonly header: DecodedHeader
  readonly keyId: string
  /** The durable length of the file, in bytes. */
  readonly sizeBytes: number
}

/** The verified content of a log's directory. */
export interface ScannedLog {
  /** The segments in the order of their sequence numbers, which have no gaps. */
  readonly segments: readonly Segment[]
  readonly snapshot: DecodedHeader | null
  /** The terms of the entries, at least from the newest snapshot on. */
  readonly terms: TermRuns
  readonly state: HardState | null
  readonly lastTag: Uint8Array<ArrayBuffer>
  readonly repair: Repair | null
}

const gap = (what: string): RaftLogError => new RaftLogError('LOG_GAP', `${what}; restore the log from a backup`)

const notAuthentic = (what: string, file: string): RaftLogError =>
  new RaftLogError('RECORD_NOT_AUTHENTIC', `${what}; restore the log from a backup`, { place: { file, offset: 0 } })

/**
 * Verifies that the segment `next` continues the previous one. Its header must contain the last tag of the previous
 * segment. It must start at the next index with the same term, or at an earlier index. In the second case it replaces
 * the entries from that index on.
 *
 * @throws {@link RaftLogError} `RECORD_NOT_AUTHENTIC` if it does not continue the previous segment.
 */
export function proveSuccession(before: SegmentWalk, next: Segment): void {
  const { header } = next
  const isNext = header.index === before.nextIndex() && header.term === before.term()
  if (!(isNext || header.index < before.nextIndex()) || !equalBytes(header.previous, before.tag())) {
    throw notAuthentic('a segment does not continue the previous one', next.name)
  }
}

/** Groups file names into segments, snapshots and temporary files. The numbers are in ascending order. */
function sortNames(names: readonly string[]): {
  readonly segments: readonly bigint[]
  readonly snapshots: readonly bigint[]
  readonly temporary: readonly string[]
} {
  const segments: bigint[] = []
  const snapshots: bigint[] = []
  const temporary: string[] = []
  for (const name of names) {
    const parsed = parseFileName(name)
    if (parsed === null) continue
    if (parsed.kind === 'temporary') temporary.push(name)
    else if (parsed.kind === 'segment') segments.push(parsed.number)
    else snapshots.push(parsed.number)
  }
  const ascending = (one: bigint, other: bigint): number => (one < other ? -1 : 1)
  return { segments: segments.sort(ascending), snapshots: snapshots.sort(ascending), temporary }
}

/** Whether the file names of a directory include a segment or a snapshot. */
export const holdsLog = (names: readonly string[]): boolean => {
  const sorted = sortNames(names)
  return sorted.segments.length + sorted.snapshots.length > 0
}

async function readHeader(
  log: LogContext,
  name: string,
  kind: 'segment' | 'snapshot',
  number: bigint,
): Promise<Segment> {
  const file = await openProven(log, name, kind, number)
  if (file === null) throw gap('file vanished while the log was being opened')
  await file.handle.close()
  return { name, header: file.header, keyId: formatHex(file.header.keyId), sizeBytes: file.handle.sizeBytes }
}

/**
 * Returns the longest run of consecutively numbered segments that ends with the last one. A restart segment, which
 * follows an installed snapshot, is always the first of its run.
 */
async function readRun(log: LogContext, sequences: readonly bigint[]): Promise<readonly Segment[]> {
  const run: Segment[] = []
  let expected = sequences.at(-1)
  for (const sequence of sequences.toReversed()) {
    if (sequence !== expected) break
    const segment = await readHeader(log, segmentName(sequence), 'segment', sequence)
    run.push(segment)
    if (segment.header.kind === FILE_KIND.restart) break
    expected -= 1n
  }
  return run.reverse()
}

/**
 * Like `readRun`, but leaves out the restart segment of an interrupted snapshot installation. An installation writes
 * that segment first, and then the snapshot. A crash between the two leaves a restart segment without entries and
 * without a snapshot. The log is then the same as before the installation.
 */
async function withoutUnfinishedRestart(
  log: LogContext,
  sequences: readonly bigint[],
  snapshot: DecodedHeader | null,
): Promise<readonly Segment[]> {
  const run = await readRun(log, sequences)
  const last = run.at(-1)
  const isUnfinished =
    last?.header.kind === FILE_KIND.restart && (snapshot === null || snapshot.sequence < last.header.sequence)
  if (!isUnfinished) return run
  const { walk } = await walkSegment(log, last, true)
  if (walk.nextIndex() !== last.header.index) throw gap('the snapshot before the last segment is missing')
  return await readRun(log, sequences.slice(0, -1))
}

/**
 * Verifies that the run reaches back to the snapshot, or to entry 1 if there is no snapshot. The run must also contain
 * the snapshot's base segment, with the header tag that the snapshot records.
 */
function proveRun(run: readonly Segment[], snapshot: DecodedHeader | null): void {
  const [first] = run
  if (first === undefined) throw gap('every segment after the snapshot is gone')
  const begin = (snapshot?.index ?? 0n) + 1n
  const reaches = run.some(({ header }) => header.index <= begin)
  if (!reaches) throw gap('entries before the first segment are gone')
  if (first.header.sequence === 1n && !equalBytes(first.header.previous, new Uint8Array(TAG_BYTES))) {
    throw notAuthentic('the first segment refers to a missing earlier segment', first.name)
  }
  if (snapshot === null) return
  const anchor = run.find((segment) => segment.header.sequence === snapshot.sequence)
  if (anchor === undefined) throw gap('segment that the snapshot names is gone')
  if (!equalBytes(anchor.header.tag, snapshot.previous) || anchor.header.index <= snapshot.index) {
    throw notAuthentic('snapshot belongs to another history', snapshotName(snapshot.index))
  }
}

/**
 * Returns where in `run` the verification starts: at the segment with the first entry after the snapshot, or at the
 * snapshot's base segment if that is earlier.
 */
function proveFrom(run: readonly Segment[], snapshot: DecodedHeader | null): number {
  if (snapshot === null) return 0
  return Math.max(
    run.findLastIndex(({ header }) => header.index <= snapshot.index + 1n && header.sequence <= snapshot.sequence),
    0,
  )
}

/** The terms and the hard state that are collected while the segments are read. */
interface Found {
  readonly terms: TermRuns
  readonly watch: ChainWatch | undefined
  state: HardState | null
}

/**
 * Verifies all frames of one segment. Only the last segment may have other bytes after its frames, and the caller
 * truncates them.
 */
async function walkSegment(
  log: LogContext,
  segment: Segment,
  isLast: boolean,
  findings?: Found,
): Promise<{ readonly walk: SegmentWalk; readonly repair: Repair | null }> {
  const file = await openProven(log, segment.name, 'segment', segment.header.sequence)
  if (file === null) throw gap('segment vanished while the log was being opened')
  try {
    const { sizeBytes } = file.handle
    const walk = segmentWalk(file, sizeBytes, log.suite)
    const { sequence, previous } = segment.header
    findings?.watch?.seen(sequence - 1n, previous)
    for (;;) {
      findings?.watch?.seen(sequence, walk.tag())
      const step = await walk.next()
      if (step.kind === 'end') break
      if (step.kind === 'entries' && findings !== undefined) {
        const [first] = step.entries
        if (first !== undefined) findings.terms.put(first.index, first.term, BigInt(step.entries.length))
        findings.state = step.state ?? findings.state
      }
      if (step.kind !== 'broken') continue
      const tail = isLast ? await tailAt(file.handle, walk.offset(), file.header, log.suite) : null
      if (tail === null || tail.holds === 'damage') throw brokenFrame(walk.place(), step.incomplete)
      // Preallocated zeros and the remains of a reused file are not lost data, so they are not reported.
      if (tail.holds !== 'torn') break
      return { walk, repair: { file: segment.name, droppedBytes: tail.tornBytes } }
    }
    return { walk, repair: null }
  } finally {
    await file.handle.close()
  }
}

/**
 * Verifies the directory of a log, and then cleans it up. It truncates an unfinished last write. It removes temporary
 * files, older snapshots, and segments left by an interrupted compaction. The clean-up starts only after the whole
 * verification has succeeded.
 *
 * @throws {@link RaftLogError} `LOG_MISSING`, `LOG_FOREIGN`, `LOG_GAP`, a `RECORD_` code, or an error of `watch`.
 */
export async function scanDirectory(log: LogContext, watch?: ChainWatch): Promise<ScannedLog> {
  const names = sortNames(await log.files.list())
  const newest = names.snapshots.at(-1)
  if (newest === undefined && names.segments.length === 0) {
    throw new RaftLogError('LOG_MISSING', 'the directory holds no log; create it first, or give the right directory')
  }
  const [newestSegment] = names.segments.slice(-1)
  if (newestSegment !== undefined) await log.files.renew?.(segmentName(newestSegment))
  const snapshot =
    newest === undefined ? null : (await readHeader(log, snapshotName(newest), 'snapshot', newest)).header
  const run = await withoutUnfinishedRestart(log, names.segments, snapshot)
  proveRun(run, snapshot)

  let before: SegmentWalk | null = null
  let repair: Repair | null = null
  // After an interrupted change of the data key, only the first segment has the anchored tag.
  const followsAnchor = watch?.sequence !== undefined && run[0]?.header.sequence === watch.sequence + 1n
  const walkable = followsAnchor ? run : run.slice(proveFrom(run, snapshot))
  const base = walkable[0]?.header
  const findings: Found = {
    terms: termRuns(base === undefined ? { index: 0n, term: 0n } : { index: base.index - 1n, term: base.term }),
    watch,
    state: null,
  }
  for (const segment of walkable) {
    if (before !== null) proveSuccession(before, segment)
    const { index, term } = segment.header
    if (findings.terms.at(index - 1n) === null) findings.terms.reset({ index: index - 1n, term })
    else findings.terms.put(index, term, 0n)
    const walked = await walkSegment(log, segment, segment === run.at(-1), findings)
    before = walked.walk
    repair = walked.repair
  }
  const last = run.at(-1)
  if (before === null || last === undefined) throw gap('every segment after the snapshot is gone')
  const { sequence } = last.header
  watch?.ends({ sequence, offset: before.offset(), ...findings.terms.last(), tag: before.tag() })

  // This also flushes the file, so it runs even if there is nothing to cut off. The data that was read may exist only
  // in the page cache, and the next segment depends on it.
  await log.files.truncate(last.name, before.offset())
  const keptSequences = new Set(run.map((segment) => segment.header.sequence))
  for (const name of names.temporary) await log.files.remove(name)
  for (const index of names.snapshots) if (index !== newest) await log.files.remove(snapshotName(index))
  for (const sequence of names.segments) if (!keptSequences.has(sequence)) await log.files.remove(segmentName(sequence))

  return {
    segments: [...run.slice(0, -1), { ...last, sizeBytes: before.offset() }],
    snapshot,
    terms: findings.terms,
    state: findings.state,
    lastTag: before.tag(),
    repair,
  }
}
