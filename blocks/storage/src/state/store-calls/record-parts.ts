// Makes an application's store take records of any size. A large record is split into parts, which are appended one
// after the other. The caller sees only whole records. `part-format.ts` defines the parts, and `part-reader.ts` joins
// them again.
//
// So there are two kinds of indexes. The caller's record index counts whole records, and the store index counts parts:
//
//   store index    0  1  2  3  4
//   record index   0  1  1  1  2
//
// An attempt is one try of one process to store all parts of a record. `log` is this process's memory of the store: the
// whole records that it has joined, and the attempts that are still unfinished.
//
// Two processes may append parts for the same record at the same time. The one that stores its last part first has won.
// The other one gives up, and its `append` returns false, as that of any store does when the index is taken.
//
// `log.stage` says how this process writes. At `unsplit`, it passes each record to the store as it is. At `switching`,
// it has decided to write parts, and at `parts`, all processes write them. A block never returns to an earlier stage.

import { randomFillSync } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import type { StoredRecord } from '../../stores/store.ts'
import { isSnapshot } from '../records/store-records.ts'
import type { BlockStore } from './call-store.ts'
import { encodePart, PART_BYTES, type PartMode, splitRecord } from './part-format.ts'
import {
  type Attempt,
  addStored,
  createPartLog,
  forgetRecordsBefore,
  nextRecordIndex,
  nextStoreIndex,
  type PartLog,
  type RecordStart,
  type RefuseParts,
  readNewParts,
} from './part-reader.ts'

/** A driver reads a record as one string of hex or base64. So a larger record might be stored, and never be read. */
const MAX_UNSPLIT_BYTES = 128 * 1024 * 1024
/** The attempt of another process counts as abandoned if it has got no new part for this long. */
const ABANDONED_AFTER_MS = 2000
/** The pause between two reads, while a process waits for the attempt of another one. */
const PAUSE_BETWEEN_READS_MS = 100

/** A store for records of any size. Only one call may run at a time. If `append` returns false, call `read` next. */
export interface PartedStore extends BlockStore {
  /** Whether a record would be stored unsplit, although it is larger than a part. */
  readonly isOversized: (record: Uint8Array) => boolean
  /** Stores all further records in parts. */
  readonly useParts: () => void
}

/** Each write draws an id, and a new buffer would cost more than its random bytes. */
const idBytes = /* @__PURE__ */ Buffer.alloc(4)
const randomHex = (): string => randomFillSync(idBytes).toString('hex')

/** The id of an attempt begins with the id of its writer, so that a writer never waits for its own attempts. */
const newAttemptId = (writerId: string): string => writerId + randomHex()

function isAnotherWriterActive({ attempts }: PartLog, writerId: string): boolean {
  return [...attempts].some(
    ([attemptId, { seenAt }]) => !attemptId.startsWith(writerId) && performance.now() - seenAt < ABANDONED_AFTER_MS,
  )
}

/**
 * Whether a part that was read back differs from the part that this process has sent, as when a short column has cut
 * it. This must be noticed before a trim deletes the older records, which are then the only intact state.
 *
 * The check is needed after an append that has returned false, because that part may be stored all the same. A driver
 * may send one append twice: the first stores the part, and the second finds the index taken. The next read then adds
 * the stored bytes to our own attempt. For an append that has returned true, `verified-trim.ts` makes the check.
 */
function hasChangedPart(attempt: Attempt | undefined, sentPieces: readonly Uint8Array[]): boolean {
  return sentPieces.some((sentPiece, partNumber) => {
    const storedPiece = attempt?.pieces[partNumber]
    return storedPiece !== undefined && Buffer.compare(storedPiece, sentPiece) !== 0
  })
}

/** Appends one part or unsplit record to the application's store. If the store takes it, it is added to `log` too. */
async function appendToStore(log: PartLog, stored: StoredRecord): Promise<boolean> {
  const isStored = await log.store.append(stored)
  if (isStored) addStored(log, stored)
  return isStored
}

/** Stores a record part by part. It gives up once a read shows a whole record with that index, or a faulty store. */
async function appendInParts(
  log: PartLog,
  writerId: string,
  { index: recordIndex, record }: StoredRecord,
): Promise<'done' | 'given-up'> {
  const { refuse, mode, attempts } = log
  const attemptId = newAttemptId(writerId)
  const pieces = splitRecord(record)
  while (!log.isRolledBack && recordIndex === nextRecordIndex(log)) {
    // The loop has no counter. `appendToStore` and `readNewParts` add each stored part to its attempt in `log`, so the
    // attempt shows which part is next. It is undefined until its first part is stored.
    const ownAttempt = attempts.get(attemptId)
    // Without this wait, a series of small records would keep a large one from ever being finished.
    if (ownAttempt === undefined && isAnotherWriterActive(log, writerId)) {
      await pause(PAUSE_BETWEEN_READS_MS)
      await readNewParts(log)
      continue
    }

    const partNumber = ownAttempt?.pieces.length ?? 0
    const part = encodePart(mode, { recordIndex, attemptId, partNumber, partCount: pieces.length }, pieces[partNumber])
    const isStored = await appendToStore(log, { index: nextStoreIndex(log), record: part })
    if (isStored && partNumber === pieces.length - 1) return 'done'
    if (isStored) continue

    // Usually a part of another process has taken the store index. If no read shows one, a retry could loop for ever.
    const hasNewParts = await readNewParts(log)
    if (!hasNewParts) return 'given-up'
    if (hasChangedPart(attempts.get(attemptId), pieces)) throw refuse('damage')
  }
  return 'given-up'
}

interface PartTrim {
  /** Deletes the parts before the whole record with this index. */
  readonly trim: (recordIndex: number) => Promise<void>
  /** Notes where the last snapshot in `log.wholeRecords` begins. Call it before records are dropped from that list. */
  readonly rememberLastSnapshot: () => void
}

/**
 * A trim deletes all records before a snapshot. The caller gives the record index of that snapshot, but the
 * application's store needs the store index of its first part. A `RecordStart` is this pair of indexes.
 *
 * Each record in `log.wholeRecords` has its pair, but each read drops the older records. So two pairs are kept here:
 *
 * - `lastSnapshot`: if the writer of a snapshot has died before its trim, this process may trim much later.
 * - `lastTrim`: if a trim has failed, it is repeated later.
 */
function createPartTrim(log: PartLog): PartTrim {
  let lastSnapshot: RecordStart | undefined
  let lastTrim: RecordStart | undefined
  return {
    rememberLastSnapshot: () => {
      const snapshot = log.wholeRecords.findLast(isSnapshot)
      if (snapshot !== undefined) lastSnapshot = { index: snapshot.index, firstStoreIndex: snapshot.firstStoreIndex }
    },
    trim: async (recordIndex) => {
      const knownStarts = [...log.wholeRecords, lastSnapshot, lastTrim]
      const start = knownStarts.find((knownStart) => knownStart?.index === recordIndex)
      // Without a known start, nothing is deleted. The trim after the next snapshot deletes these parts too.
      if (start === undefined) return
      lastTrim = { index: recordIndex, firstStoreIndex: start.firstStoreIndex }
      await log.store.trim(start.firstStoreIndex)
    },
  }
}

/** Returns a store that keeps its records in `store`, and splits them as `mode` says. */
export function storeInParts(store: BlockStore, refuse: RefuseParts, mode: PartMode): PartedStore {
  const log = createPartLog(store, refuse, mode)
  const writerId = randomHex()
  const { trim, rememberLastSnapshot } = createPartTrim(log)
  /**
   * An append that gives up has just read the store. So the `read` after it needs no query. That query would delay the
   * caller's next attempt, and give another writer the time to win again.
   */
  let hasJustRead = false

  const useParts = (): void => {
    if (log.stage === 'unsplit') log.stage = 'switching'
  }
  const read = async (from: number): Promise<readonly StoredRecord[]> => {
    if (!hasJustRead) await readNewParts(log)
    hasJustRead = false
    // The store has lost a known part, as after the restore of a backup. `store-reader.ts` expects its last known
    // record in each result, so it answers an empty one with `STORE_ROLLED_BACK`.
    if (log.isRolledBack) return []
    rememberLastSnapshot()
    forgetRecordsBefore(log, from)
    return log.wholeRecords.filter(({ index }) => index >= from)
  }
  const append = async ({ index, record }: StoredRecord): Promise<boolean> => {
    if (record.length > MAX_UNSPLIT_BYTES) useParts()
    if (log.stage === 'unsplit') return await appendToStore(log, { index, record })
    const result = await appendInParts(log, writerId, { index, record })
    if (result === 'given-up') hasJustRead = true
    return result === 'done'
  }
  return {
    read,
    append,
    trim,
    useParts,
    isOversized: (record) => log.stage === 'unsplit' && record.length > PART_BYTES,
  }
}
