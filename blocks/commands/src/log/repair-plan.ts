import { equalBytes } from '@leastwise/base'
import type { Position } from '@leastwise/raftlog/entry.ts'
import { FILE_KIND } from '@leastwise/raftlog/format/file-header.ts'
import type { HardState } from '@leastwise/raftlog/format/hard-state.ts'
import type { GoodSegment, NamedHeader, Piece, RepairSurvey } from './repair-survey.ts'

/** A range of entries in one segment. `from` and `to` are inclusive. */
export interface Stretch {
  readonly segment: GoodSegment
  readonly from: bigint
  readonly to: bigint
}

/** Assigns the authentic entries of a damaged log to the repaired log or to salvage files. No index appears twice. */
export interface RepairPlan {
  /** The content of the repaired log, which has no gaps. Null if neither a snapshot nor entry 1 is intact. */
  readonly log: {
    readonly snapshot: NamedHeader | null
    /** The position just before the first entry of the repaired log. */
    readonly before: Position
    readonly stretches: readonly Stretch[]
    readonly lastIndex: bigint
    readonly state: HardState | null
  } | null
  /** The intact entries that cannot be verified as a continuation of the repaired log. */
  readonly salvage: readonly Stretch[]
  /** The index ranges that are in neither `log` nor `salvage`. `to` is null if the end of the range is unknown. */
  readonly lost: readonly { readonly from: bigint; readonly to: bigint | null }[]
  /** From this index on, the repaired log may hold outdated entries that a lost segment had replaced. */
  readonly possiblyReplacedFrom: bigint | null
}

/** A piece (a run of authentic frames), with the index from which a later segment replaces its entries. */
interface Live {
  readonly segment: GoodSegment
  readonly piece: Piece
  /** The index after the last entry that is not replaced. If all are replaced, it is at most `piece.first`. */
  readonly until: bigint
}

const min = (one: bigint, other: bigint): bigint => (one < other ? one : other)
const max = (one: bigint, other: bigint): bigint => (one > other ? one : other)
const isRestart = ({ header }: GoodSegment): boolean => header.kind === FILE_KIND.restart
const isEmpty = ({ pieces }: GoodSegment): boolean => pieces.every(({ first, next }) => first === next)

/** Returns the newest intact snapshot. It skips a snapshot whose base segment exists but is from another history. */
const chooseSnapshot = ({ snapshots, segments }: RepairSurvey): NamedHeader | null =>
  snapshots.findLast(({ header }) => {
    const anchor = segments.find((segment) => segment.header.sequence === header.sequence)
    return (
      anchor === undefined || (equalBytes(anchor.header.tag, header.previous) && anchor.header.index > header.index)
    )
  }) ?? null

/**
 * Returns the segments that are part of the log. If the snapshot belongs to a restart segment or comes after one, the
 * segments before that restart are left out. So is the restart segment of an interrupted snapshot installation.
 */
function counting({ segments }: RepairSurvey, snapshot: NamedHeader | null): readonly GoodSegment[] {
  const named = snapshot?.header.sequence ?? 0n
  const isUnfinished = (segment: GoodSegment): boolean =>
    isRestart(segment) && segment.header.sequence > named && isEmpty(segment)
  const floor = segments.findLast((one) => isRestart(one) && one.header.sequence <= named)?.header.sequence ?? 0n
  return segments.filter((one) => one.header.sequence >= floor && !isUnfinished(one))
}

function livePieces(segments: readonly GoodSegment[]): readonly Live[] {
  let cut: bigint | null = null
  const all: Live[] = []
  for (const segment of segments.toReversed()) {
    for (const piece of segment.pieces.toReversed()) {
      all.push({ segment, piece, until: cut === null ? piece.next : min(piece.next, cut) })
    }
    cut = cut === null ? segment.header.index : min(cut, segment.header.index)
  }
  return all.reverse()
}

/** Whether the piece `next` is verified as the direct continuation of the piece `before`. */
const isNext = (before: Live, next: Live): boolean =>
  before.piece.atEnd &&
  next.piece.atStart &&
  !isRestart(next.segment) &&
  next.segment.header.sequence === before.segment.header.sequence + 1n &&
  next.segment.header.index <= before.piece.next &&
  equalBytes(next.segment.header.previous, before.piece.endTag)

/**
 * Returns the chain of pieces that contains the entry `wanted`, or to which that entry would be appended. Each piece in
 * the chain is a verified continuation of the previous piece.
 */
function rowAround(all: readonly Live[], wanted: bigint): readonly Live[] {
  const choices = [
    ({ piece, until }: Live) => piece.first <= wanted && wanted < until,
    ({ piece }: Live) => piece.first === wanted,
    ({ piece, until }: Live) => piece.first < until && until === wanted,
  ]
  const at = choices.map((fits) => all.findLastIndex(fits)).find((found) => found >= 0)
  if (at === undefined) return []
  let from = at
  let to = at
  for (;;) {
    const before = all[from - 1]
    const first = all[from]
    if (before === undefined || first === undefined || !isNext(before, first)) break
    from -= 1
  }
  for (;;) {
    const last = all[to]
    const next = all[to + 1]
    if (last === undefined || next === undefined || !isNext(last, next)) break
    to += 1
  }
  return all.slice(from, to + 1)
}

/** Returns the ranges of entries in a chain of pieces, from the index `from` up to the first gap. */
function contiguous(
  row: readonly Live[],
  from: bigint,
): { readonly stretches: readonly Stretch[]; readonly next: bigint } {
  const stretches: Stretch[] = []
  let next = from
  for (const { segment, piece, until } of row) {
    if (until <= next) continue
    if (piece.first > next) break
    stretches.push({ segment, from: next, to: until - 1n })
    next = until
  }
  return { stretches, next }
}

function planLog(
  all: readonly Live[],
  snapshot: NamedHeader | null,
): Omit<NonNullable<RepairPlan['log']>, 'state'> | null {
  const covered: Position = snapshot?.header ?? { index: 0n, term: 0n }
  const row = rowAround(all, covered.index + 1n)
  const [bottom] = row
  // Entries before the snapshot stay in the log only if the term of the entry before them is known.
  const isRooted = bottom?.piece.atStart === true && bottom.segment.header.index <= covered.index
  const before = isRooted
    ? { index: bottom.segment.header.index - 1n, term: bottom.segment.header.term }
    : { index: covered.index, term: covered.term }
  const { stretches, next } = contiguous(row, before.index + 1n)
  if (snapshot === null) return stretches.length === 0 ? null : { snapshot, before, stretches, lastIndex: next - 1n }
  if (next > covered.index) return { snapshot, before, stretches, lastIndex: next - 1n }
  return { snapshot, before: covered, stretches: [], lastIndex: covered.index }
}

/** Returns the plan for an intact log that has no entries yet. Returns null if a part of the log is missing. */
function planEmpty(all: readonly Live[]): Omit<NonNullable<RepairPlan['log']>, 'state'> | null {
  const isWhole = all.length > 0 && rowAround(all, 1n).length === all.length
  return isWhole ? { snapshot: null, before: { index: 0n, term: 0n }, stretches: [], lastIndex: 0n } : null
}

/** Returns the ranges of entries that are neither replaced by a later segment, nor part of the repaired log. */
function planSalvage(all: readonly Live[], log: readonly Stretch[]): readonly Stretch[] {
  return all.flatMap(({ segment, piece, until }): readonly Stretch[] => {
    const kept = log.find((stretch) => stretch.segment === segment && piece.first <= stretch.to && stretch.from < until)
    const parts =
      kept === undefined
        ? [{ from: piece.first, to: until - 1n }]
        : [
            { from: piece.first, to: kept.from - 1n },
            { from: kept.to + 1n, to: until - 1n },
          ]
    return parts.filter(({ from, to }) => from <= to).map((part) => ({ segment, ...part }))
  })
}

/** Plans a repair: which entries form a verified log without gaps, which are salvaged, and which are lost. */
export function planRepair(survey: RepairSurvey): RepairPlan {
  const snapshot = chooseSnapshot(survey)
  const segments = counting(survey, snapshot)
  const all = livePieces(segments)
  const written = planLog(all, snapshot)
  const salvage = planSalvage(all, written?.stretches ?? [])

  const lost: { from: bigint; to: bigint | null }[] = []
  let next = (snapshot?.header.index ?? 0n) + 1n
  for (const { from, to } of [...(written?.stretches ?? []), ...salvage].sort((a, b) => (a.from < b.from ? -1 : 1))) {
    if (from > next) lost.push({ from: next, to: from - 1n })
    if (to >= next) next = to + 1n
  }
  const last = segments.at(-1)
  const isEndKnown = last?.header.sequence === survey.lastSequence && last.pieces.at(-1)?.atEnd === true
  // A snapshot, or a frame without entries (end of a segment, hard state), also shows which index the log reached.
  const known = [last?.pieces.at(-1)?.next ?? 0n, survey.lastSnapshot + 1n].reduce(max)
  if (last !== undefined && known > next) {
    lost.push({ from: next, to: known - 1n })
    next = known
  }
  if (!isEndKnown && !isUnfinishedEnd(survey, segments)) lost.push({ from: next, to: null })

  const state = segments.findLast((segment) => segment.state !== null)?.state ?? null
  const log = written ?? (lost.length + salvage.length === 0 ? planEmpty(all) : null)
  if (log === null) return { log, salvage, lost, possiblyReplacedFrom: null }
  const certain = [state?.commit ?? 0n, snapshot?.header.index ?? 0n].reduce(max)
  const possibly = certain + 1n
  return {
    log: { ...log, state: state === null ? null : { ...state, commit: min(state.commit, log.lastIndex) } },
    salvage,
    lost,
    possiblyReplacedFrom: isSegmentLostBehind(survey, log) && possibly <= log.lastIndex ? possibly : null,
  }
}

/** Whether the last segment was left out because it belongs to an interrupted snapshot installation. */
const isUnfinishedEnd = ({ segments, lastSequence }: RepairSurvey, counted: readonly GoodSegment[]): boolean => {
  const last = segments.at(-1)
  return (
    last?.header.sequence === lastSequence && !counted.includes(last) && counted.at(-1)?.pieces.at(-1)?.atEnd === true
  )
}

/**
 * Whether a segment after the repaired log's last segment is missing or unreadable. Such a segment may have replaced
 * entries of the repaired log.
 */
function isSegmentLostBehind(
  { segments, lastSequence }: RepairSurvey,
  { stretches, snapshot }: Pick<NonNullable<RepairPlan['log']>, 'stretches' | 'snapshot'>,
): boolean {
  const end = stretches.at(-1)?.segment.header.sequence ?? snapshot?.header.sequence ?? 0n
  const behind = segments.filter(({ header }) => header.sequence > end).length
  return end + BigInt(behind) < lastSequence
}
