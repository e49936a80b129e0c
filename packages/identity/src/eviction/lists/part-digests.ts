import { MAX_EVICTIONS } from '../eviction.ts'
import { type Cursor, MAX_ENTRY_BYTES, malformed, pushNumber, readNumber, skip } from '../eviction-codec.ts'

/** Describes the parts of a large eviction list. The signed list contains this description instead of the entries. */
export interface PartDigests {
  /** The total number of entries in all parts. */
  readonly count: number
  /** SHA-256 of each part, in their order. */
  readonly digests: readonly Uint8Array<ArrayBuffer>[]
}

/**
 * The maximum size of one part of an eviction list. It is small enough to send to many peers at once. A million entries
 * need about 200 parts.
 */
export const MAX_PART_BYTES = 262_144

const DIGEST_BYTES = 32

/** The maximum number of parts of a list. Every part but the last is too full for another entry. */
const maxParts = (): number => Math.ceil((MAX_EVICTIONS * MAX_ENTRY_BYTES) / (MAX_PART_BYTES - MAX_ENTRY_BYTES))

/** Encodes the number of entries and the digests of the parts, for the signed header of a list. */
export function encodePartDigests({ count, digests }: PartDigests): Uint8Array<ArrayBuffer> {
  const bytes: number[] = []
  pushNumber(bytes, count, 4)
  pushNumber(bytes, digests.length, 2)
  for (const digest of digests) bytes.push(...digest)
  return Uint8Array.from(bytes)
}

/** Reads the output of {@link encodePartDigests}. */
export function readPartDigests(cursor: Cursor): PartDigests {
  const count = readNumber(cursor, 4)
  const partCount = readNumber(cursor, 2)
  if (count > MAX_EVICTIONS || partCount > maxParts()) throw malformed('has too many entries')
  // A list that fits into one part must contain its entries directly.
  if (partCount < 2 || partCount > count) throw malformed('has fewer than two parts, or fewer entries than parts')
  const digests = Array.from({ length: partCount }, () => {
    const start = skip(cursor, DIGEST_BYTES)
    return new Uint8Array(cursor.bytes.subarray(start, cursor.at))
  })
  return { count, digests }
}
