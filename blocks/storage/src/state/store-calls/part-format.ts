// The format of parts. A part is a piece of a record that is small enough for any database. It is stored as a header
// line and its data. The parts are not authenticated, because the record that they form is.

import type { StoredRecord } from '../../stores/store.ts'

// The table describes the parts of a journal. The parts of other blocks have the same form, after the prefix of their
// `PartMode`. `store-writer.ts` explains claims.

// Specification: records of a journal in a store
// - name: `journal`, or `journal.NAME`
// - record: a line `NUMBER ID PART COUNT` with LF, and one of `COUNT` parts of a whole record. `NUMBER` counts the
//   whole records, and `ID` is random for each attempt. The first attempt that has all its parts counts
// - announcement: an empty part 0 of 2 that is never finished. Releases up to 0.16 store it after the claim of a
//   `remove` or a `lock`
// - whole record: as for a block, with `NUMBER` as its index. An event is `{ entry }`, or `{ name, snapshot }` in a
//   snapshot. `entry` and `snapshot` are those of a directory, in base64

// Limit: data in one record that a journal or `openSecrets` writes to a `store`.
// Beyond it: more goes in parts; in other blocks only if the store refuses it, or above 128 MiB.
export const PART_BYTES: number = 256 * 1024
/**
 * Each read fetches the last known part again, so that part should be small. A record above this size therefore gets
 * an empty part as its last one.
 */
const MAX_LAST_PART_BYTES = 32 * 1024
const HEADER_LINE = /^(\d{1,15}) ([0-9a-f]{16}) (\d{1,6}) (\d{1,6})\n/
const MAX_HEADER_BYTES = 48

/** Says which records of a block are stored as parts. */
export interface PartMode {
  /**
   * - `always`: each record is stored as parts, even a small one.
   * - `once-too-large`: records are stored unsplit until one is too large. From then on, each is stored as parts.
   */
  readonly splits: 'always' | 'once-too-large'
  /** The text before each header line. It tells a part from an unsplit record. */
  readonly prefix: string
}

/** The mode of a journal and of the secrets. They have no unsplit records, so their parts need no prefix. */
export const ALWAYS_IN_PARTS: PartMode = { splits: 'always', prefix: '' }

/** Returns the mode of the CA, the join tokens or an identity. */
export function inPartsOnceTooLarge(blockName: string): PartMode {
  return { splits: 'once-too-large', prefix: `leastwise-${blockName} 3 part ` }
}

/** The fields of a header line. */
export interface PartHeader {
  /** The index of the record to which the part belongs. */
  readonly recordIndex: number
  /** Each attempt to store a record has a random id, which all its parts share. */
  readonly attemptId: string
  /** The first part of an attempt has the number 0. */
  readonly partNumber: number
  readonly partCount: number
}

/** A part that was read from the store. */
export interface Part extends Omit<PartHeader, 'partNumber'> {
  readonly isFirstPart: boolean
  readonly data: Uint8Array
}

/** Returns the data of each part of a record. An empty record has no parts. */
export function splitRecord(record: Uint8Array): Uint8Array[] {
  const pieces: Uint8Array[] = []
  for (let start = 0; start < record.length; start += PART_BYTES)
    pieces.push(record.subarray(start, start + PART_BYTES))
  if (record.length > MAX_LAST_PART_BYTES) pieces.push(new Uint8Array())
  return pieces
}

export function encodePart({ prefix }: PartMode, header: PartHeader, data: Uint8Array = new Uint8Array()): Uint8Array {
  const { recordIndex, attemptId, partNumber, partCount } = header
  return Buffer.concat([Buffer.from(`${prefix}${recordIndex} ${attemptId} ${partNumber} ${partCount}\n`), data])
}

/** Returns the part that a stored record holds, or undefined if that record has no header line. */
export function partIn({ prefix }: PartMode, { record }: StoredRecord): Part | undefined {
  const firstCharacters = Buffer.from(record.subarray(0, prefix.length + MAX_HEADER_BYTES)).toString('latin1')
  if (!firstCharacters.startsWith(prefix)) return undefined
  const fields = HEADER_LINE.exec(firstCharacters.slice(prefix.length))
  if (fields === null) return undefined
  const [headerLine, recordIndex, attemptId = '', partNumber, partCount] = fields
  return {
    recordIndex: Number(recordIndex),
    attemptId,
    isFirstPart: partNumber === '0',
    partCount: Number(partCount),
    data: record.subarray(prefix.length + headerLine.length),
  }
}
