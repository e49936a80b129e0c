import { deflateRawSync, inflateRawSync } from 'node:zlib'
import { type Actor, type AuditRecord, type AuditTarget, INITIAL_CHAIN_HASH, nextChainHash } from '@leastwise/contract'
import { EARLIEST_PLAUSIBLE_TIME } from '../restores/last-restore.ts'
import type { StatePart } from '../state-part.ts'

// A record has a position, which counts from 1 without gaps. The stored line and the signed export have the position as
// their `number`. A restore uses the lost positions again, and a collector would skip those records. So `audit()` adds
// an offset to the position. The record `restore` sets the offset for itself and for all later records.

/**
 * Consecutive records that are compressed together. Each snapshot has the whole trail, and a manager writes one
 * whenever it erases a secret. So a full trail must be small, and must need no encoding.
 */
interface AuditPage {
  readonly count: number
  /** The length of the records' JSON. */
  readonly chars: number
  /** The value of the hash chain after the last record. */
  readonly hash: string
  /** The lines of JSON, compressed with DEFLATE, in Base64. */
  readonly deflated: string
  /** The offset before the first record. Data of release 0.5 lacks it. */
  readonly offset?: number
}

/** The record of who changed what. */
export interface AuditTrail {
  /** The positions of the oldest kept record and of the next record. */
  readonly first: number
  readonly next: number
  /** The value of the hash chain before the oldest kept record. */
  readonly before: string
  readonly pages: readonly AuditPage[]
  /** The JSON of each record after the last page. */
  readonly lines: readonly string[]
}

type StoredRecord = AuditRecord & { readonly offset?: number }

export type AuditCommand = Omit<StoredRecord, 'number'> & {
  readonly type: 'record'
  /** The zone to which the caller is limited. It is not stored. */
  readonly callerZone?: string | undefined
}

export type AuditEvent =
  | { readonly type: 'change-recorded'; readonly record: Omit<StoredRecord, 'number'> }
  | { readonly type: 'audit-kept'; readonly trail: AuditTrail }

// Limit: records that are kept. Beyond it: the oldest 250 are forgotten.
export const MAX_AUDIT_RECORDS = 100_000
// Limit: JSON of all kept records. Allowed: `MAX_AUDIT_CHARS` characters. Beyond it: the oldest ones are forgotten.
const MAX_AUDIT_CHARS = 64_000_000
const RECORDS_PER_PAGE = 250
/** Large records close a page early. Otherwise the records after the last page could exceed the limit by far. */
const CHARS_PER_PAGE = 500_000
/** A page of records up to this length has at most half of its characters. So only a longer record needs their sum. */
const SHORT_RECORD_CHARS = CHARS_PER_PAGE / 2 / RECORDS_PER_PAGE
/** UTF-8 has at most this many bytes for one unit of a string's length. */
const MAX_BYTES_PER_CHAR = 3

/**
 * Returns the command that records what the commands before it have changed, back to the previous such command of the
 * commit. Without a change and without `targets`, there is no record.
 *
 * @param targets - What the events of those commands do not tell.
 */
export const buildAuditCommand = (
  by: Actor,
  operation: string,
  at: number,
  targets: readonly AuditTarget[] = [],
): { readonly part: 'audit'; readonly command: AuditCommand } => ({
  part: 'audit',
  command: { type: 'record', at, by, operation, targets },
})

export const readPage = ({ deflated, chars }: AuditPage): readonly string[] =>
  inflateRawSync(Buffer.from(deflated, 'base64'), { maxOutputLength: chars * MAX_BYTES_PER_CHAR })
    .toString()
    .split('\n')

/** Returns the offset that the last of these records sets, if any does. */
const findLastOffset = (lines: readonly string[]): number | undefined =>
  lines
    .filter((line) => line.includes('"offset":'))
    .flatMap((line) => (JSON.parse(line) as StoredRecord).offset ?? [])
    .at(-1)

/** The loose lines of trails in which none of them sets an offset. Each commit would otherwise search all of them. */
const linesWithoutOffset = new WeakSet<readonly string[]>()

const lastOffsetByPage = new WeakMap<AuditPage, number | undefined>()

/** Returns the offset before the page with this index. The index after the last page stands for the loose lines. */
function offsetBefore(pages: readonly AuditPage[], index: number): number {
  const [stored, previous] = [pages[index]?.offset, pages[index - 1]]
  if (stored !== undefined || previous === undefined) return stored ?? 0
  if (!lastOffsetByPage.has(previous)) lastOffsetByPage.set(previous, findLastOffset(readPage(previous)))
  return lastOffsetByPage.get(previous) ?? offsetBefore(pages, index - 1)
}

/** Returns the number that `audit()` gives the newest record, or 0. */
export const newestAuditNumberOf = ({ next, pages, lines }: AuditTrail): number =>
  next - 1 + (findLastOffset(lines) ?? offsetBefore(pages, pages.length))

/** Moves the lines into a new page, and drops the oldest pages that exceed a limit. */
function closePage({ first, next, before, pages: closed, lines }: AuditTrail): AuditTrail {
  const text = lines.join('\n')
  const hash = lines.reduce(nextChainHash, closed.at(-1)?.hash ?? before)
  const deflated = deflateRawSync(text, { level: 1 }).toString('base64')
  const pages = [
    ...closed,
    { count: lines.length, chars: text.length, hash, deflated, offset: offsetBefore(closed, closed.length) },
  ]
  let trail: AuditTrail = { first, next, before, pages, lines: [] }
  let chars = pages.reduce((sum, page) => sum + page.chars, 0)
  for (const page of closed) {
    if (next - trail.first <= MAX_AUDIT_RECORDS && chars + CHARS_PER_PAGE <= MAX_AUDIT_CHARS) break
    trail = { ...trail, first: trail.first + page.count, before: page.hash, pages: trail.pages.slice(1) }
    chars -= page.chars
  }
  return trail
}

/** Yields the stored form of the kept records whose position is above `after`, the oldest first. */
export function* listAuditRecords(
  { first, next, pages, lines }: AuditTrail,
  after = 0,
): Generator<AuditRecord, void, void> {
  const parse = (all: readonly string[], start: number): readonly AuditRecord[] =>
    all.slice(Math.max(0, after + 1 - start)).map((line) => JSON.parse(line) as AuditRecord)
  let start = first
  const firstLine = next - lines.length
  for (const page of after + 1 < firstLine ? pages : []) {
    if (start + page.count > after + 1) yield* parse(readPage(page), start)
    start += page.count
  }
  yield* parse(lines, firstLine)
}

/** Yields the kept records with their numbers, the oldest first. Both the number and the position must be above `after`. */
export function* listNumberedAuditRecords(
  { first, pages, lines }: AuditTrail,
  { number: afterNumber = 0, position: afterPosition = 0 }: { readonly number?: number; readonly position?: number },
): Generator<AuditRecord, void, void> {
  let end = first - 1
  for (let index = 0; index <= pages.length; index += 1) {
    const [page, start] = [pages[index], end]
    end += page?.count ?? lines.length
    if (end <= afterPosition || (page !== undefined && end + offsetBefore(pages, index + 1) <= afterNumber)) continue
    const [all, skipped] = [page === undefined ? lines : readPage(page), Math.max(0, afterPosition - start)]
    const skippedOffset = linesWithoutOffset.has(all) ? undefined : findLastOffset(all.slice(0, skipped))
    let offset = skippedOffset ?? offsetBefore(pages, index)
    for (const line of all.slice(skipped)) {
      // Each commit comes here for its event, so the record is not copied.
      const record = JSON.parse(line) as AuditRecord & { number: number; offset?: number }
      offset = record.offset ?? offset
      delete record.offset
      record.number += offset
      if (record.number > afterNumber) yield record
    }
  }
}

/** Returns the number that `audit()` gives the oldest kept record. */
export const oldestAuditNumberOf = (trail: AuditTrail): number =>
  listNumberedAuditRecords(trail, {}).next().value?.number ?? trail.first

const firstTimeByPage = new WeakMap<AuditPage, number>()

/** Returns the time of the oldest kept record if records were dropped, and otherwise null. */
export function findStartOfShortenedTrail({ first, pages: [page] }: AuditTrail): number | null {
  if (first === 1 || page === undefined) return null
  const at = firstTimeByPage.get(page) ?? (JSON.parse(readPage(page)[0] ?? '') as AuditRecord).at
  firstTimeByPage.set(page, at)
  return at
}

/** The record of a restore gets the time as its number, which is above all lost numbers. */
function buildRestoreRecord(trail: AuditTrail, now: number): AuditCommand {
  const number = Math.max(Math.floor(now), EARLIEST_PLAUSIBLE_TIME, newestAuditNumberOf(trail) + 1)
  return {
    ...buildAuditCommand({ kind: 'manager' }, 'restore', now, [{ kind: 'cluster' }]).command,
    offset: number - trail.next,
  }
}

export const auditStatePart: StatePart<AuditTrail, AuditCommand, AuditEvent> = {
  initial: { first: 1, next: 1, before: INITIAL_CHAIN_HASH, pages: [], lines: [] },

  decide: (_trail, { type: _, ...record }) =>
    record.targets.length === 0 ? [] : [{ type: 'change-recorded', record }],

  evolve(trail, event) {
    if (event.type === 'audit-kept') return event.trail
    const added = JSON.stringify({ number: trail.next, ...event.record })
    const lines = trail.lines.concat(added)
    if (event.record.offset === undefined && (trail.lines.length === 0 || linesWithoutOffset.has(trail.lines)))
      linesWithoutOffset.add(lines)
    const longer = { ...trail, next: trail.next + 1, lines }
    const hasRoom =
      lines.length < RECORDS_PER_PAGE &&
      (added.length <= SHORT_RECORD_CHARS || lines.reduce((sum, line) => sum + line.length, 0) < CHARS_PER_PAGE / 2)
    return hasRoom ? longer : closePage(longer)
  },

  history: (trail) => (trail.next === 1 ? [] : [{ type: 'audit-kept', trail }]),

  readers: { none: 'Records hold no part of a value.' },

  incidents: {
    breakIn: { unaffected: 'Records give no right. A hash from an earlier export reveals changes.' },
    restore: (trail, { now }) => [{ commands: [buildRestoreRecord(trail, now)] }],
    retirement: { unaffected: 'Records hold no part of a value.' },
  },

  kinds: {
    'change-recorded': { effect: 'gives' },
    'audit-kept': { effect: 'snapshot-only' },
  },
}
