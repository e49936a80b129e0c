// A backup is a header, a row of encrypted parts, and a trailer with the digest of both.

import { concatBytes, equalBytes, u32, u64 } from '@leastwise/base'
import { MAX_ENTRY_BYTES, MAX_FRAME_ENTRIES } from '../entry.ts'
import { RaftLogError } from '../errors.ts'
import { TAG_BYTES } from '../format/file-header.ts'
import type { Aead, CipherSuite, Digest } from '../ports.ts'

// Specification: backup parts
//   type | part | count | index | body
// - 1 | about | 0 | 0 | length(1) hard state ‖ length(2) key ring
// - 2 | companion | its number from 0 | 0 | length(1) name ‖ bytes
// - 3 | snapshot | its number from 0 | its index | a piece
// - 4 | entries | how many | of the first | for each term(8) ‖ length(4) ‖ data
// - 5 | end | 0 | last index | nothing
export const PART = { about: 1, companion: 2, snapshot: 3, entries: 4, end: 5 } as const

/** It is not encrypted, but it is authenticated. */
export interface PartHead {
  readonly type: number
  readonly count: number
  readonly index: bigint
  readonly bodyBytes: number
}

export interface PlainPart extends Omit<PartHead, 'bodyBytes'> {
  readonly body: Uint8Array
}

export const BACKUP_KEY_BYTES = 32
export const PART_HEAD_BYTES = 24
/** The term and the length before the data of each entry. */
export const PART_ENTRY_BYTES = 12
/** A part has room for the largest append. */
const MAX_PART_BYTES = MAX_ENTRY_BYTES + MAX_FRAME_ENTRIES * PART_ENTRY_BYTES
const CHECKED_BYTES = PART_HEAD_BYTES - 4
const KEY_INFO = new TextEncoder().encode('leastwise raftlog backup v1')

// Specification: encryption of a backup
// - key of the parts: HKDF-SHA256 of the backup's key, with SHA-256 of the header as salt and
//   `leastwise raftlog backup v1` as info
// - associated data of a part: its first 24 bytes
// - nonce of a part: zero(3) ‖ 1 in the last part, else 0 (1) ‖ number of the part(8), as in the STREAM construction
// - digest: 32 zeros at first. Then, for the header and each part, SHA-256 of the digest so far ‖ SHA-256 of the piece
/** The key of the parts depends on the header, and so authenticates it. */
export function backupAead(key: Uint8Array, header: Uint8Array, suite: CipherSuite): Aead {
  const bytes = suite.hkdf(key, suite.sha256(header), KEY_INFO, BACKUP_KEY_BYTES)
  const aead = suite.aead(bytes)
  bytes.fill(0)
  return aead
}

// Specification: backup part
// - each part: type(1) ‖ zero(3) ‖ count(4) ‖ index(8) ‖ body length(4) ‖ CRC-32 of these(4) ‖ encrypted body ‖ tag(16)
/** No two parts of a backup may have the same `number`. */
export function sealPart(key: Aead, number: number, part: PlainPart, suite: CipherSuite): Uint8Array<ArrayBuffer> {
  const { type, count, index, body } = part
  const checked = concatBytes([u32(type * 0x1000000), u32(count), u64(index), u32(body.length)])
  const head = concatBytes([checked, u32(suite.crc32(checked))])
  const sealed = key.seal(partNonce(number, type), head, body)
  return concatBytes([head, sealed.body, sealed.tag])
}

/** Returns null if the checksum or a field is invalid. */
export function decodePartHead(bytes: Uint8Array, suite: CipherSuite): PartHead | null {
  const view = new DataView(bytes.buffer, bytes.byteOffset, PART_HEAD_BYTES)
  if (view.getUint32(CHECKED_BYTES) !== suite.crc32(bytes.subarray(0, CHECKED_BYTES))) return null
  const bodyBytes = view.getUint32(16)
  if ((view.getUint32(0) & 0xffffff) !== 0 || bodyBytes > MAX_PART_BYTES) return null
  return { type: view.getUint8(0), count: view.getUint32(4), index: view.getBigUint64(8), bodyBytes }
}

/** Returns null if the part was not encrypted with this key and this number. */
export function openPart(key: Aead, number: number, head: PartHead, part: Uint8Array): Uint8Array<ArrayBuffer> | null {
  const tagAt = part.length - TAG_BYTES
  return key.open(
    partNonce(number, head.type),
    part.subarray(0, PART_HEAD_BYTES),
    part.subarray(PART_HEAD_BYTES, tagAt),
    part.subarray(tagAt),
  )
}

/** The STREAM construction is from Hoang et al., 2015. */
const partNonce = (number: number, type: number): Uint8Array<ArrayBuffer> =>
  concatBytes([u32(type === PART.end ? 1 : 0), u64(BigInt(number))])

const DIGEST_BYTES = 32
const TRAILER_MARK = 0x4c574245 // "LWBE"
export const TRAILER_BYTES: number = 4 + DIGEST_BYTES

/** Call `add` with the header, and then with each part. */
export function runningDigest({ sha256 }: Digest): {
  readonly add: (piece: Uint8Array) => void
  readonly value: () => Uint8Array<ArrayBuffer>
} {
  let value = new Uint8Array(DIGEST_BYTES)
  return {
    add: (piece) => {
      value = sha256(concatBytes([value, sha256(piece)]))
    },
    value: () => new Uint8Array(value),
  }
}

// Specification: backup trailer
// - trailer: `LWBE` ‖ digest(32)
export const encodeTrailer = (digest: Uint8Array): Uint8Array<ArrayBuffer> => concatBytes([u32(TRAILER_MARK), digest])

/** `noted` is the digest from the receipt, if the caller has given one. */
export function checkNoted(digest: Uint8Array, noted: Uint8Array | undefined): void {
  if (noted !== undefined && !equalBytes(noted, digest))
    throw new RaftLogError(
      'BACKUP_NOT_AUTHENTIC',
      'the backup does not have the digest that was given; use the right backup',
    )
}
