// Reads the parts in a store, and joins them into whole records. Several processes may try to store the same next
// record, so the parts of their attempts may alternate. The first attempt that is complete counts.
//
// There are two kinds of indexes. The application's store gives an index to each part, which is called a store index
// here. The index of a whole record counts only whole records.

import type { StoredRecord } from '../../stores/store.ts'
import type { BlockStore } from './call-store.ts'
import { type Part, type PartMode, partIn } from './part-format.ts'

/** Creates the error for a damaged part (`damage`), or for a store that lacks its first records (`gap`). */
export type RefuseParts = (fault: 'damage' | 'gap') => Error

/** Where a whole record begins in the application's store. */
export interface RecordStart {
  readonly index: number
  readonly firstStoreIndex: number
}

/** The parts that one process has stored so far for the next record. */
export interface Attempt {
  readonly firstStoreIndex: number
  /** The data of each part. */
  readonly pieces: Uint8Array[]
  /** The value of `performance.now()` when this process saw the newest part. */
  seenAt: number
}

/**
 * How far a block has moved from unsplit records to parts. It never moves back.
 *
 * - `unsplit`: this process has seen no part, and writes unsplit records.
 * - `switching`: this process writes parts, but has seen none yet. Others may still write unsplit records.
 * - `parts`: all processes write parts. So a further record without a header line is damaged.
 */
type Stage = 'unsplit' | 'switching' | 'parts'

/** An application's store, and what this process has read from it or written to it. */
export interface PartLog {
  readonly store: BlockStore
  readonly refuse: RefuseParts
  readonly mode: PartMode
  stage: Stage
  /** The unfinished attempts at the next whole record, by their ids. */
  readonly attempts: Map<string, Attempt>
  /** The whole records that the caller may still ask for. */
  wholeRecords: (RecordStart & StoredRecord)[]
  /** The last part or unsplit record that is known, with its store index. */
  lastStored: StoredRecord | null
  /** Whether the store has lost or replaced a known part, as after the restore of a backup. This is final. */
  isRolledBack: boolean
}

export function createPartLog(store: BlockStore, refuse: RefuseParts, mode: PartMode): PartLog {
  const stage = mode.splits === 'always' ? 'parts' : 'unsplit'
  return { store, refuse, mode, stage, attempts: new Map(), wholeRecords: [], lastStored: null, isRolledBack: false }
}

export const nextRecordIndex = ({ wholeRecords }: PartLog): number => (wholeRecords.at(-1)?.index ?? -1) + 1

export const nextStoreIndex = ({ lastStored }: PartLog): number => (lastStored?.index ?? -1) + 1

/** Adds a part to its attempt. The last part of an attempt gives a whole record, and ends all other attempts. */
function addToAttempt({ attempts, wholeRecords }: PartLog, part: Part, storeIndex: number): void {
  if (part.isFirstPart) attempts.set(part.attemptId, { firstStoreIndex: storeIndex, pieces: [], seenAt: 0 })
  const attempt = attempts.get(part.attemptId)
  // An unknown attempt has already lost to another one, so its remaining parts are ignored.
  if (attempt === undefined) return
  attempt.seenAt = performance.now()
  attempt.pieces.push(part.data)
  if (attempt.pieces.length < part.partCount) return

  const record = Buffer.concat(attempt.pieces)
  wholeRecords.push({ index: part.recordIndex, record, firstStoreIndex: attempt.firstStoreIndex })
  attempts.clear()
}

/** Adds the next part or unsplit record of the store to what this process knows. */
export function addStored(log: PartLog, stored: StoredRecord): void {
  const part = partIn(log.mode, stored)
  if (part === undefined && log.stage === 'parts') throw log.refuse('damage')
  log.lastStored = stored
  if (part === undefined) {
    log.wholeRecords.push({ ...stored, firstStoreIndex: stored.index })
    return
  }
  log.stage = 'parts'
  addToAttempt(log, part, stored.index)
}

/**
 * Whether the store has lost or replaced a known part. `firstRead` is the first result of a read from that part's index
 * on. If the result begins at a later index, the known part was only trimmed.
 */
function hasLostPart(knownPart: StoredRecord, firstRead: StoredRecord | undefined): boolean {
  if (firstRead === undefined) return true
  return firstRead.index === knownPart.index && Buffer.compare(firstRead.record, knownPart.record) !== 0
}

/** Reads the parts after the last known one, and adds them to the log. Returns whether there were any. */
export async function readNewParts(log: PartLog): Promise<boolean> {
  const knownPart = log.lastStored
  const firstNewIndex = nextStoreIndex(log)
  // The known part is read again, to see that the store still has it.
  const storedParts = await log.store.read(knownPart?.index ?? 0)
  const [firstRead] = storedParts
  if (knownPart !== null && hasLostPart(knownPart, firstRead)) log.isRolledBack = true
  if (log.isRolledBack) return false

  const firstReadIndex = firstRead?.index ?? 0
  // If another process has trimmed parts that this one has never read, the unfinished attempts may lack some.
  const hasMissedParts = firstReadIndex > firstNewIndex
  if (hasMissedParts) log.attempts.clear()
  for (const stored of storedParts) if (stored.index >= firstNewIndex) addStored(log, stored)

  // A trim always leaves a whole record. So a store that begins after index 0 without one has lost its start.
  if (log.wholeRecords.length === 0 && firstReadIndex > 0) throw log.refuse('gap')
  return log.lastStored !== knownPart
}

/** Forgets the whole records before an index. The last record stays, because it gives the index of the next one. */
export function forgetRecordsBefore(log: PartLog, firstKeptIndex: number): void {
  const lastRecord = log.wholeRecords.at(-1)
  log.wholeRecords = log.wholeRecords.filter((record) => record.index >= firstKeptIndex || record === lastRecord)
}
