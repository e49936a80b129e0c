import { concatBytes, u32, u64 } from '@leastwise/base'
import { MAX_ENTRY_BYTES, MAX_FRAME_ENTRIES } from '../../entry.ts'
import { TAG_BYTES } from '../../format/file-header.ts'
import type { Aead, CipherSuite } from '../../ports.ts'

// Specification: backup parts
//   type | part | count | index | body
// - 1 | about | 0 | 0 | length(1) hard state ‖ length(2) key ring
// - 2 | companion | its number from 0 | 0 | length(1) name ‖ bytes
// - 3 | snapshot | its number from 0 | its index | a piece
// - 4 | entries | how many | of the first | for each term(8) ‖ length(4) ‖ data
// - 5 | end | 0 | last index | nothing
/** The type codes of a backup's parts. The parts appear in this order. */
export const PART: {
  readonly about: 1
  readonly companion: 2
  readonly snapshot: 3
  readonly entries: 4
  readonly end: 5
} = { about: 1, companion: 2, snapshot: 3, entries: 4, end: 5 }

/** The header of one part of a backup. It is not encrypted, but all of its fields are authenticated. */
export interface PartHead {
  readonly type: number
  /** The number of entries in the part. For an additional file or a piece of a snapshot, its number, from 0. */
  readonly count: number
  /** The index of the part's first entry, or of the snapshot. In the final part, the last index of the log. */
  readonly index: bigint
  readonly bodyBytes: number
}

/** The length of a {@link PartHead} in bytes. */
export const PART_HEAD_BYTES = 24
/** The number of bytes before each entry's data in a part. They hold the entry's term and length. */
export const PART_ENTRY_BYTES = 12
/** The maximum size of a part's body, in bytes: the largest append, plus the term and length of each entry. */
export const MAX_PART_BYTES: number = MAX_ENTRY_BYTES + MAX_FRAME_ENTRIES * PART_ENTRY_BYTES

const KEY_INFO = new TextEncoder().encode('leastwise raftlog backup v1')
const KEY_BYTES = 32
const CHECKED_BYTES = PART_HEAD_BYTES - 4

// Specification: encryption of a backup
// - key of the parts: HKDF-SHA256 of the backup's key, with SHA-256 of the header as salt and
//   `leastwise raftlog backup v1` as info
// - associated data of a part: its first 24 bytes
// - nonce of a part: zero(3) ‖ 1 in the last part, else 0 (1) ‖ number of the part(8), as in the STREAM construction
// - digest: 32 zeros at first. Then, for the header and each part, SHA-256 of the digest so far ‖ SHA-256 of the piece
/** Derives the key that encrypts the parts of a backup. The key depends on the header, and so authenticates it. */
export function backupAead(key: Uint8Array, header: Uint8Array, suite: CipherSuite): Aead {
  const bytes = suite.hkdf(key, suite.sha256(header), KEY_INFO, KEY_BYTES)
  const aead = suite.aead(bytes)
  bytes.fill(0)
  return aead
}

// Specification: backup part
// - each part: type(1) ‖ zero(3) ‖ count(4) ‖ index(8) ‖ body length(4) ‖ CRC-32 of these(4) ‖ encrypted body ‖ tag(16)
/** Encodes the header of a part, with its checksum. */
export function encodePartHead(
  { type, count, index, bodyBytes }: PartHead,
  suite: CipherSuite,
): Uint8Array<ArrayBuffer> {
  const checked = concatBytes([u32(type * 0x1000000), u32(count), u64(index), u32(bodyBytes)])
  return concatBytes([checked, u32(suite.crc32(checked))])
}

/** Decodes the header of a part. Returns null if its checksum or a field is invalid. */
export function decodePartHead(bytes: Uint8Array, suite: CipherSuite): PartHead | null {
  const view = new DataView(bytes.buffer, bytes.byteOffset, PART_HEAD_BYTES)
  if (view.getUint32(CHECKED_BYTES) !== suite.crc32(bytes.subarray(0, CHECKED_BYTES))) return null
  const bodyBytes = view.getUint32(16)
  if ((view.getUint32(0) & 0xffffff) !== 0 || bodyBytes > MAX_PART_BYTES) return null
  return { type: view.getUint8(0), count: view.getUint32(4), index: view.getBigUint64(8), bodyBytes }
}

/**
 * Returns the nonce of a part, as in the STREAM construction (Hoang et al., 2015): zero(3) ‖ last-part flag(1) ‖ number
 * of the part(8). The flag is 1 in the last part, and 0 in the others.
 */
const partNonce = (number: number, isLast: boolean): Uint8Array<ArrayBuffer> =>
  concatBytes([u32(isLast ? 1 : 0), u64(BigInt(number))])

/** Encrypts a part. No two parts of a backup may have the same number. */
export function sealPart(
  key: Aead,
  number: number,
  head: Omit<PartHead, 'bodyBytes'>,
  body: Uint8Array,
  suite: CipherSuite,
): Uint8Array<ArrayBuffer> {
  const headBytes = encodePartHead({ ...head, bodyBytes: body.length }, suite)
  const sealed = key.seal(partNonce(number, head.type === PART.end), headBytes, body)
  return concatBytes([headBytes, sealed.body, sealed.tag])
}

/** Decrypts a part. Returns null if it was not encrypted with this key and this part number. */
export function openPart(key: Aead, number: number, head: PartHead, part: Uint8Array): Uint8Array<ArrayBuffer> | null {
  const tagAt = part.length - TAG_BYTES
  return key.open(
    partNonce(number, head.type === PART.end),
    part.subarray(0, PART_HEAD_BYTES),
    part.subarray(PART_HEAD_BYTES, tagAt),
    part.subarray(tagAt),
  )
}
