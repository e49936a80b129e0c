// Splits a large record into parts that any database takes, and joins them again. The caller sees only whole records.
// Several processes may write parts for the same record. The first attempt that is complete counts, and the others are
// ignored. The parts are not authenticated: the caller authenticates the whole record.
//
// An append stores one part after the other. It loses, and gives up, if another process completes a record with its
// index first. The caller's indexes count whole records, and are the `NUMBER` in a part's header. The indexes of the
// underlying store count parts.
//
// The `mark` is a fixed text at the start of each part. It chooses between two modes:
//
// - An empty mark, for a journal and the secrets: each record is stored in parts, even a small one.
// - Any other mark, for the other blocks: records are stored unsplit, and without a header, until one is too large.
//   From then on, each record is stored in parts. The mark tells a part from an unsplit record.

import { randomFillSync } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import type { StoredRecord } from '../stores/store.ts'
import type { BlockStore } from './call-store.ts'
import { isSnapshot } from './store-records.ts'

// The table describes the parts for a journal, which stores nothing else. The parts of other blocks have the same form,
// after their mark if they have one. A claim is a record that asks other writers to wait. This file writes only the
// header lines and the announcement. The claims and the content of a whole record come from the caller.

// The manual's table "records of a journal in a store":
// - name: `journal`, or `journal.NAME`
// - record: a line `NUMBER ID PART COUNT` with LF, and one of `COUNT` parts of a whole record. `NUMBER` counts the
//   whole records, and `ID` is random for each attempt. The first attempt that has all its parts counts
// - announcement: an empty part 0 of 2 that is never finished. It follows the claim of a `remove` or a `lock`, because
//   release 0.7 waits only for parts
// - whole record: as for a block, with `NUMBER` as its index. An event is `{ entry }`, or `{ name, snapshot }` in a
//   snapshot. `entry` and `snapshot` are those of a directory, in base64

// Limit: data in one record that a journal or `openSecrets` writes to a `store`.
// Beyond it: more goes in parts; in other blocks only if the store refuses it, or above 128 MiB.
// Listed under "Formats".
const PART_BYTES = 256 * 1024
/** A driver reads a record as one string of hex or base64. So a larger record might be stored, and never be read. */
const MAX_WHOLE_BYTES = 128 * 1024 * 1024
/** Each read fetches the last known part again. So a record above this size ends with an empty part. */
const MAX_LAST_PART_BYTES = 32 * 1024
/** A write waits for the parts of another process, unless they have paused for this long. */
const PATIENCE_MS = 2000
const WAIT_MS = 100
const HEADER = /^(\d{1,15}) ([0-9a-f]{16}) (\d{1,6}) (\d{1,6})\n/
const MAX_HEADER_BYTES = 48

/** Each write draws an id, and a new buffer would cost more than its random bytes. */
const idBytes = /* @__PURE__ */ Buffer.alloc(4)
const randomHex = (): string => randomFillSync(idBytes).toString('hex')

/** Returns the text that begins each part of a block whose records may also be whole. */
export const partMarkOf = (name: string): string => `leastwise-${name} 3 part `

/** An empty record gives no parts. */
function splitIntoParts(record: Uint8Array): Uint8Array[] {
  if (record.length > 0 && record.length <= MAX_LAST_PART_BYTES) return [record]
  const emptyLastParts = record.length > MAX_LAST_PART_BYTES ? 1 : 0
  const count = Math.ceil(record.length / PART_BYTES) + emptyLastParts
  // The slice for the extra last part begins at or after the end of the record, and so is empty.
  return Array.from({ length: count }, (_, offset) => record.subarray(offset * PART_BYTES, (offset + 1) * PART_BYTES))
}

/** Returns the header line of a part, and then its four fields. For any other record, the list is empty. */
function headerOf({ record }: StoredRecord, mark: string): readonly string[] {
  const head = Buffer.from(record.subarray(0, mark.length + MAX_HEADER_BYTES)).toString('latin1')
  return HEADER.exec(head.startsWith(mark) ? head.slice(mark.length) : '') ?? []
}

/** Builds the part for the index after `lastPart`, or for the index 0 if the store is empty. */
const partAfter = (lastPart: StoredRecord | null, line: string, data: readonly Uint8Array[] = []): StoredRecord => ({
  index: (lastPart?.index ?? -1) + 1,
  record: Buffer.concat([Buffer.from(`${line}\n`), ...data]),
})

/**
 * Whether the store has lost or replaced a known part. `firstRead` is the first result of a read from that part's index
 * on. If the result begins at a later index, the known part was only trimmed.
 */
function hasLost(knownPart: StoredRecord, firstRead: StoredRecord | undefined): boolean {
  if (firstRead === undefined) return true
  return firstRead.index === knownPart.index && Buffer.compare(firstRead.record, knownPart.record) !== 0
}

/** The index of a whole record, and that of its first part. */
interface Start {
  readonly index: number
  readonly firstPart: number
}
type WholeRecord = Start & StoredRecord

/**
 * Returns a `trim` that takes the index of a whole record, and deletes the parts before that record. The record may
 * have left memory by then, if the `trim` is repeated or follows another process's snapshot. So the starts of the last
 * snapshot and of the last `trim` are remembered.
 */
function trimByParts(
  store: BlockStore,
  wholeRecords: () => readonly WholeRecord[],
): Pick<BlockStore, 'trim'> & { readonly noteSnapshot: () => void } {
  let lastSnapshot: Start | undefined
  let lastTrim: Start | undefined
  return {
    noteSnapshot: () => {
      const snapshot = wholeRecords().findLast(isSnapshot)
      if (snapshot !== undefined) lastSnapshot = { index: snapshot.index, firstPart: snapshot.firstPart }
    },
    trim: async (index) => {
      const firstPart = [...wholeRecords(), lastSnapshot, lastTrim].find((start) => start?.index === index)?.firstPart
      if (firstPart === undefined) return
      lastTrim = { index, firstPart }
      await store.trim(firstPart)
    },
  }
}

/** The parts that one process has stored so far for a record. */
interface Attempt {
  readonly firstPart: number
  readonly parts: Uint8Array[]
  /** The value of `performance.now()` when this process saw the newest part. */
  seenAt: number
}

/**
 * Whether the store has changed or cut a part that this process has sent.
 *
 * A damaged record must be noticed before a trim deletes the older records, which are then the only intact state.
 * `verified-trim.ts` reads back the parts that the store has reported as stored. But a driver may send an append twice,
 * and report the refusal of the second one. Such a part is stored although it seems refused, so it is compared here.
 */
function hasChangedPart(attempt: Attempt | undefined, sentParts: readonly Uint8Array[]): boolean {
  return sentParts.some((sentPart, partNumber) => {
    const storedPart = attempt?.parts[partNumber]
    return storedPart !== undefined && Buffer.compare(storedPart, sentPart) !== 0
  })
}

/** All attempts of one process have ids with the same start, so that it never waits for itself. */
function createAttemptIds(attempts: ReadonlyMap<string, Attempt>) {
  const processId = randomHex()
  const isActiveElsewhere = ([id, { seenAt }]: readonly [string, Attempt]): boolean =>
    !id.startsWith(processId) && performance.now() - seenAt < PATIENCE_MS
  return {
    newId: (): string => processId + randomHex(),
    isOthersTurn: (): boolean => [...attempts].some(isActiveElsewhere),
  }
}

/** A store of parts, and what this process has read from it or written to it. */
interface PartLog {
  readonly store: BlockStore
  readonly refuse: (fault: 'damage' | 'gap') => Error
  readonly mark: string
  /** The unfinished attempts at the next whole record, by their id. */
  readonly attempts: Map<string, Attempt>
  readonly attemptIds: ReturnType<typeof createAttemptIds>
  /** The whole records that the caller may still ask for. */
  wholeRecords: WholeRecord[]
  /** The last record of the underlying store. Until the store has parts, that is an unsplit record. */
  lastPart: StoredRecord | null
  /** Whether each further record of the store must be a part. One without a header is damaged then. */
  hasParts: boolean
  /** Whether this process splits the records that it appends. */
  writesParts: boolean
  /** Whether the store has lost a known part. Reads are then empty for good, so the caller notices the rollback. */
  hasGoneBack: boolean
  /**
   * Whether an `append` has just read the store, and given up. The caller's next `read` then skips its query. That
   * query would delay the retry, and give another writer the time to win again.
   */
  hasJustRead: boolean
}

/** Returns the index of the next whole record. */
const nextNumber = ({ wholeRecords }: PartLog): number => (wholeRecords.at(-1)?.index ?? -1) + 1

/** Adds a stored part to its attempt. The last part of an attempt gives a whole record, and ends all other attempts. */
function takePart(log: PartLog, stored: StoredRecord): void {
  const { refuse, mark, attempts, wholeRecords, hasParts } = log
  const [header, number, id = '', partNumber, count] = headerOf(stored, mark)
  if (header === undefined && hasParts) throw refuse('damage')
  log.lastPart = stored
  const isUnsplit = header === undefined
  if (isUnsplit) {
    wholeRecords.push({ ...stored, firstPart: stored.index })
    return
  }
  log.hasParts = true
  log.writesParts = true

  if (partNumber === '0') attempts.set(id, { firstPart: stored.index, parts: [], seenAt: 0 })
  // An unknown attempt has lost the race for its record, and its first parts may be trimmed. It is ignored.
  const attempt = attempts.get(id)
  if (attempt === undefined) return
  attempt.seenAt = performance.now()
  attempt.parts.push(stored.record.subarray(mark.length + header.length))
  if (attempt.parts.length < Number(count)) return
  wholeRecords.push({ index: Number(number), record: Buffer.concat(attempt.parts), firstPart: attempt.firstPart })
  attempts.clear()
}

/** Reads and takes the parts after the last known one. Returns whether there were any. */
async function readNewParts(log: PartLog): Promise<boolean> {
  const { store, refuse, lastPart: knownPart } = log
  // The known part is read again, because it proves that the store has not gone back.
  const records = await store.read(knownPart?.index ?? 0)
  const [firstRead] = records
  log.hasGoneBack ||= knownPart !== null && hasLost(knownPart, firstRead)
  if (log.hasGoneBack) return false

  // If another process has trimmed parts that this one has never read, the unfinished attempts may lack some.
  const hasMissedParts = knownPart !== null && Number(firstRead?.index) > knownPart.index + 1
  if (hasMissedParts) log.attempts.clear()
  const knownIndex = knownPart?.index ?? -1
  for (const stored of records) if (stored.index > knownIndex) takePart(log, stored)

  // A trim always leaves a whole record. So a store that begins after index 0 without one has lost its start.
  const { lastPart, wholeRecords } = log
  if (lastPart !== null && wholeRecords.length === 0 && (firstRead?.index ?? 0) > 0) throw refuse('gap')
  return lastPart !== knownPart
}

/** Forgets the whole records before an index. The last record stays, because an append compares its index. */
function forgetBefore(log: PartLog, from: number): void {
  const lastOffset = log.wholeRecords.length - 1
  log.wholeRecords = log.wholeRecords.filter(({ index }, offset) => index >= from || offset === lastOffset)
}

async function appendAndTake(log: PartLog, stored: StoredRecord): Promise<boolean> {
  const isStored = await log.store.append(stored)
  if (isStored) takePart(log, stored)
  return isStored
}

/** Stores a record part by part. Returns false if another record with its index is complete first. */
async function appendInParts(log: PartLog, index: number, record: Uint8Array): Promise<boolean> {
  const { refuse, mark, attempts, attemptIds } = log
  const id = attemptIds.newId()
  const parts = splitIntoParts(record)
  while (!log.hasGoneBack && index === nextNumber(log)) {
    // Without this wait, a series of small records would keep a large one from ever being finished.
    const hasBegun = attempts.has(id)
    if (!hasBegun && attemptIds.isOthersTurn()) {
      await pause(WAIT_MS)
      await readNewParts(log)
      continue
    }
    const partNumber = attempts.get(id)?.parts.length ?? 0
    const headerLine = `${mark}${index} ${id} ${partNumber} ${parts.length}`
    const nextPart = partAfter(log.lastPart, headerLine, parts.slice(partNumber, partNumber + 1))
    const isStored = await appendAndTake(log, nextPart)
    if (isStored && partNumber === parts.length - 1) return true

    // If the store refuses a part, but shows no new one, the append gives up. Otherwise it could loop for ever.
    const hasProgress = isStored || (await readNewParts(log))
    if (!hasProgress) break
    if (!isStored && hasChangedPart(attempts.get(id), parts)) throw refuse('damage')
  }
  log.hasJustRead = true
  return false
}

/** A store for records of any size. Only one call may run at a time, and `read` must follow a lost `append` at once. */
export interface PartedStore extends BlockStore {
  /** Whether a record would be stored whole, although it is larger than a part. */
  readonly isOversized: (record: Uint8Array) => boolean
  /** Stores all further records in parts. */
  readonly useParts: () => void
  /**
   * Asks the writers of release 0.7 to wait for the next record, if the mark is empty. They wait only for an unfinished
   * attempt, so this stores part 0 of 2, and never the other part.
   */
  readonly announce: () => Promise<void>
}

/**
 * Keeps records in `store` in parts.
 *
 * @param refuse - Creates the error for a damaged record, and for a store that lacks its first records.
 * @param mark - Begins each part. With a mark, records stay whole until `useParts`, or until the store has a part.
 */
export function storeInParts(store: BlockStore, refuse: (fault: 'damage' | 'gap') => Error, mark = ''): PartedStore {
  const hasOnlyParts = mark === ''
  const attempts = new Map<string, Attempt>()
  const log: PartLog = {
    store,
    refuse,
    mark,
    attempts,
    attemptIds: createAttemptIds(attempts),
    wholeRecords: [],
    lastPart: null,
    hasParts: hasOnlyParts,
    writesParts: hasOnlyParts,
    hasGoneBack: false,
    hasJustRead: false,
  }
  const { noteSnapshot, trim } = trimByParts(store, () => log.wholeRecords)

  return {
    isOversized: (record) => !log.writesParts && record.length > PART_BYTES,
    useParts: () => {
      log.writesParts = true
    },
    announce: async () => {
      if (!hasOnlyParts) return
      const headerLine = `${nextNumber(log)} ${log.attemptIds.newId()} 0 2`
      await appendAndTake(log, partAfter(log.lastPart, headerLine))
    },
    read: async (from) => {
      if (!log.hasJustRead) await readNewParts(log)
      log.hasJustRead = false
      if (log.hasGoneBack) return []
      noteSnapshot()
      forgetBefore(log, from)
      return log.wholeRecords.filter(({ index }) => index >= from)
    },
    append: async ({ index, record }) => {
      if (record.length > MAX_WHOLE_BYTES) log.writesParts = true
      if (!log.writesParts) return await appendAndTake(log, { index, record })
      return await appendInParts(log, index, record)
    },
    trim,
  }
}
