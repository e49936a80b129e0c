// Encrypts and decrypts a frame, the unit in which a log is written. Its associated data binds it to its file, its
// position and the frame before it. So a frame that was changed, moved or copied from another file does not open.

import { checkBytes, concatBytes } from '@leastwise/base'
import { MAX_ENTRY_BYTES, MAX_FRAME_ENTRIES } from '@leastwise/raftlog/entry.ts'
import { TAG_BYTES } from '@leastwise/raftlog/format/file-header.ts'
import { MAX_STATE_BYTES } from '@leastwise/raftlog/format/hard-state.ts'
import type { Aead, CipherSuite } from '@leastwise/raftlog/ports.ts'

// Specification: rules of a frame
// - associated data: SHA-256 of the whole header(32) ‖ number of the frame in the file(8) ‖ its first 40 bytes ‖ tag of
//   the frame before, or of the header(16).
// - hard state: The last hard state of the log counts. A later segment repeats it in a frame of its own, so that older
//   segments can be removed.
// - unknown type: An authentic frame of an unknown type is refused with `RECORD_UNSUPPORTED_VERSION`, never skipped.
// - append: One append is always in one frame. It has at most 16 MiB. A frame can hold several appends of one term.
// - replacing append: An append that replaces entries is the first frame of its segment, after a repeated hard state.
//   It is in the file before the file has its name. A truncation is such a segment without the append.
// - reused file: In a reused file, at least 40 zeros follow the frame that was written last, as far as the older file
//   reaches. This release writes them to the end of the block of 4 KiB.

// Specification: bodies of frames
// - 1: for each entry length(4) ‖ data
// - 2: empty. It is written on closing, and no frame can follow it
// - 3, 4: up to 1 MiB of the snapshot, in order. Nothing follows type 4
// - 5: as type 1, then the hard state of a Raft node: term(8) ‖ commit(8) ‖ length(1) ‖ vote. The vote is empty, or has
//   1 to 64 visible ASCII characters. Without entries, the frame has the next index and the term of the last entry
/**
 * The type codes of frames, the encrypted records of a log file. A frame holds `entries`, entries with a hard `state`,
 * a chunk of a snapshot, or the `end` marker of a segment. Other codes are reserved for later releases.
 */
export const FRAME_TYPE: {
  readonly entries: 1
  readonly end: 2
  readonly chunk: 3
  readonly lastChunk: 4
  readonly state: 5
} = { entries: 1, end: 2, chunk: 3, lastChunk: 4, state: 5 }

/** The header of a frame (an encrypted record of a log file). It is not encrypted, but it is authenticated. */
export interface FrameHead {
  readonly type: number
  /** The number of entries in the frame; 0 if it holds only a hard state. In a snapshot, the number of the chunk. */
  readonly count: number
  readonly bodyBytes: number
  /** The index of the frame's first entry. In a snapshot, the index of the snapshot. */
  readonly index: bigint
  /** The term of all entries in the frame. */
  readonly term: bigint
}

/**
 * A decoded frame header. `life` is the generation number of the file that the frame was written for: 24 bits, and 0
 * unless that file overwrites an older one.
 */
export interface FoundHead extends FrameHead {
  readonly life: number
}

/** The values that are needed to encrypt and decrypt the frames of one file, such as its key and its header's hash. */
export interface FrameContext {
  readonly key: Aead
  readonly headerHash: Uint8Array
  /**
   * The generation number of the file, 24 bits. It distinguishes the frames of a reused file from its old content. It
   * is 0 in a file that was not reused.
   */
  readonly life: number
  /**
   * The key from which each frame's nonce is derived. The nonce is then stored in the frame. Without this key, the
   * nonce is a counter, as in format versions 1 and 2.
   */
  readonly nonceKey?: Uint8Array
}

/**
 * The position of a frame in its file. `number` is the count of earlier frames. `previous` is the authentication tag of
 * the previous frame, or of the file header for the first frame.
 */
export interface FramePlace {
  readonly number: number
  readonly previous: Uint8Array
}

/** The length of a frame's header in bytes, including its checksum. */
export const FRAME_HEAD_BYTES = 40
/** The length of a nonce, in bytes. From format version 3 on, each frame stores its nonce at the start of its body. */
export const NONCE_BYTES = 12
/** The number of bytes that a frame needs in addition to its body: the header and the tag. */
export const FRAME_OVERHEAD_BYTES: number = FRAME_HEAD_BYTES + TAG_BYTES
/** The number of bytes that each entry needs in addition to its data: the length field. */
export const ENTRY_OVERHEAD_BYTES = 4
/**
 * The maximum size of a frame's body, in bytes: a nonce, the largest append with its length fields, and a hard state.
 */
export const MAX_BODY_BYTES: number =
  NONCE_BYTES + MAX_ENTRY_BYTES + MAX_FRAME_ENTRIES * ENTRY_OVERHEAD_BYTES + MAX_STATE_BYTES
/** The maximum size of a frame, in bytes. */
export const MAX_FRAME_BYTES: number = MAX_BODY_BYTES + FRAME_OVERHEAD_BYTES

const MARK = 0x4c574652
/** The magic number at the start of each frame: "LWFR". */
export const FRAME_MARK: Uint8Array<ArrayBuffer> = Uint8Array.of(0x4c, 0x57, 0x46, 0x52)

const LINK_AT = 32
const LINK_BYTES = 4
const CHECKSUM_AT = LINK_AT + LINK_BYTES

// Offsets in the associated data: header hash(32) ‖ number(8) ‖ head(40) ‖ previous tag(16).
const NUMBER_AT = 32
const HEAD_AT = NUMBER_AT + 8
const PREVIOUS_AT = HEAD_AT + FRAME_HEAD_BYTES
const ASSOCIATED_BYTES = PREVIOUS_AT + TAG_BYTES
// In the scratch buffer, the associated data is followed by hash of the body(32) ‖ nonce key(32) ‖ nonce(12). So all
// inputs of the nonce are contiguous, and can be hashed in one call.
const HASH_BYTES = 32
const NONCE_KEY_AT = ASSOCIATED_BYTES + HASH_BYTES
const NONCE_AT = NONCE_KEY_AT + HASH_BYTES

// All frames share this buffer, because an allocation costs as much time as the encryption of a small frame. The buffer
// is filled and used within one synchronous call.
//
// The nonce is a part of this buffer too. A separate array of 12 bytes would be allocated in the JavaScript heap.
// Moving that array out of the heap for the cipher would be slow.
const scratch = new Uint8Array(NONCE_AT + NONCE_BYTES)
const scratchView = new DataView(scratch.buffer)
const associatedData = scratch.subarray(0, ASSOCIATED_BYTES)
const nonceInput = scratch.subarray(0, NONCE_AT)
const nonce = scratch.subarray(NONCE_AT)
const headPart = associatedData.subarray(HEAD_AT, PREVIOUS_AT)
const checksumInput = headPart.subarray(0, CHECKSUM_AT)

const NONCE_KEY_NONCE = new Uint8Array(NONCE_BYTES).fill(0xff)
const NOTHING = new Uint8Array(0)

/** Derives a file's nonce key from its file key, by encrypting 32 zeros with a nonce that no frame uses. */
export const nonceKeyOf = (key: Aead): Uint8Array =>
  new Uint8Array(key.seal(NONCE_KEY_NONCE, NOTHING, new Uint8Array(HASH_BYTES)).body)

/**
 * Writes the header hash, the frame number and the previous tag into the associated data. The caller adds the head. It
 * also sets the counter nonce of versions 1 and 2: zero(4) ‖ number + 1 (8).
 */
function beginFrame({ headerHash }: FrameContext, { number, previous }: FramePlace): void {
  // An earlier caller may have given too long a hash, which reaches into the number.
  scratchView.setUint32(NUMBER_AT, 0)
  associatedData.set(headerHash)
  // A key encrypts at most 2^20 frames. So the upper 32 bits of both 64-bit counters stay zero.
  scratchView.setUint32(NUMBER_AT + 4, number)
  scratch.fill(0, NONCE_AT, NONCE_AT + 8)
  scratchView.setUint32(NONCE_AT + 8, number + 1)
  associatedData.set(previous, PREVIOUS_AT)
}

/**
 * Derives the nonce from the whole frame and a secret key, so that only identical frames share a nonce. A random nonce
 * would not be safe: a machine that is restored from a memory snapshot repeats its random numbers.
 */
function deriveNonce(nonceKey: Uint8Array, body: Uint8Array, suite: CipherSuite): void {
  scratch.set(suite.sha256(body), ASSOCIATED_BYTES)
  scratch.set(nonceKey, NONCE_KEY_AT)
  nonce.set(suite.sha256(nonceInput).subarray(0, NONCE_BYTES))
  scratch.fill(0, NONCE_KEY_AT, NONCE_AT)
}

// Specification: frame
//   offset | bytes | field
// - 0 | 4 | `LWFR`
// - 4 | 1 | type: 1 entries, 2 end of segment, 3 snapshot chunk, 4 last snapshot chunk, 5 entries and a hard state
// - 5 | 3 | generation of the file
// - 8 | 4 | entries in the frame (1 to 1024, in type 5 also 0); chunk number from 0; 0 at the end of a segment
// - 12 | 4 | length of the body with its nonce, at most 16,781,405
// - 16 | 8 | index of the first entry; in a snapshot its index; at the end of a segment the next index
// - 24 | 8 | term of all entries; in a snapshot its term; at the end of a segment the last term
// - 32 | 4 | link: the first 4 bytes of the tag of the frame before, or of the header
// - 36 | 4 | CRC-32 of bytes 0 to 35
// - 40 | 12 | nonce, counted in the length of the body; not in versions 1 and 2 of release 0.1
// - | n | body, encrypted
// - | 16 | tag
/** Writes the frame's head into the associated data. The previous tag must already be set there. */
function writeHead(head: FrameHead, life: number, suite: CipherSuite): void {
  scratchView.setUint32(HEAD_AT, MARK)
  scratchView.setUint32(HEAD_AT + 4, head.type * 0x1000000 + life)
  scratchView.setUint32(HEAD_AT + 8, head.count)
  scratchView.setUint32(HEAD_AT + 12, head.bodyBytes)
  try {
    scratchView.setBigUint64(HEAD_AT + 16, head.index)
    scratchView.setBigUint64(HEAD_AT + 24, head.term)
  } catch {
    // The runtime's own error quotes the value.
    throw new TypeError('the index and the term of a frame must be bigints')
  }
  scratchView.setUint32(HEAD_AT + LINK_AT, scratchView.getUint32(PREVIOUS_AT))
  scratchView.setUint32(HEAD_AT + CHECKSUM_AT, suite.crc32(checksumInput))
}

/** Decodes the header of a frame. Returns null if it is incomplete, or has a wrong magic number, checksum or length. */
export function decodeFrameHead(bytes: Uint8Array, suite: CipherSuite): FoundHead | null {
  if (bytes.length < FRAME_HEAD_BYTES) return null
  const view = new DataView(bytes.buffer, bytes.byteOffset, FRAME_HEAD_BYTES)
  const hasMark = FRAME_MARK.every((byte, offset) => bytes[offset] === byte)
  if (!hasMark || view.getUint32(CHECKSUM_AT) !== suite.crc32(bytes.subarray(0, CHECKSUM_AT))) return null
  const bodyBytes = view.getUint32(12)
  if (bodyBytes > MAX_BODY_BYTES) return null
  return {
    type: view.getUint8(4),
    life: view.getUint32(4) & 0xffffff,
    count: view.getUint32(8),
    bodyBytes,
    index: view.getBigUint64(16),
    term: view.getBigUint64(24),
  }
}

/**
 * Whether a frame header contains the first bytes of the tag `previous`. This distinguishes a misplaced frame from a
 * partly written one. It does not detect forgery: only {@link openFrame} does.
 */
export function isLinked(head: Uint8Array, previous: Uint8Array): boolean {
  for (let offset = 0; offset < LINK_BYTES; offset += 1) if (head[LINK_AT + offset] !== previous[offset]) return false
  return true
}

/** An encrypted frame. Write `parts` to the file in order. */
export interface SealedFrame {
  readonly parts: readonly Uint8Array[]
  /** The encrypted body, which is one of `parts`. Pass it to {@link Aead.release} after the frame is written. */
  readonly body: Uint8Array
  readonly tag: Uint8Array
  readonly lengthBytes: number
}

/**
 * Encrypts `body` as a frame of a log file; **without `nonceKey`, two frames of one key and number share a nonce, which
 * reveals their content,** so use `openEnvelope` for your own Raft storage, where entries are overwritten.
 *
 * The frame is bound to its file and to its position in that file.
 */
export function sealFrame(
  context: FrameContext,
  place: FramePlace,
  head: FrameHead,
  body: Uint8Array,
  suite: CipherSuite,
): SealedFrame {
  checkBytes('body', body)
  const { key, life, nonceKey } = context
  const bodyBytes = body.length + (nonceKey === undefined ? 0 : NONCE_BYTES)
  beginFrame(context, place)
  writeHead({ ...head, bodyBytes }, life, suite)
  if (nonceKey !== undefined) deriveNonce(nonceKey, body, suite)
  const headBytes = nonceKey === undefined ? headPart.slice() : concatBytes([headPart, nonce])
  const sealed = key.seal(nonce, associatedData, body)
  return {
    parts: [headBytes, sealed.body, sealed.tag],
    body: sealed.body,
    tag: sealed.tag,
    lengthBytes: FRAME_OVERHEAD_BYTES + bodyBytes,
  }
}

/** Decrypts a frame of a log file. Returns null if it was changed, or was encrypted for another file or position. */
export function openFrame(context: FrameContext, place: FramePlace, frame: Uint8Array): Uint8Array<ArrayBuffer> | null {
  const tagAt = frame.length - TAG_BYTES
  const bodyAt = beginStoredFrame(context, place, frame)
  if (bodyAt > tagAt) return null
  return context.key.open(nonce, associatedData, frame.subarray(bodyAt, tagAt), frame.subarray(tagAt))
}

/** Sets the nonce and the associated data from a stored frame. Returns the offset of its encrypted body. */
function beginStoredFrame(context: FrameContext, place: FramePlace, frame: Uint8Array): number {
  beginFrame(context, place)
  associatedData.set(frame.subarray(0, FRAME_HEAD_BYTES), HEAD_AT)
  if (context.nonceKey === undefined) return FRAME_HEAD_BYTES
  const bodyAt = FRAME_HEAD_BYTES + NONCE_BYTES
  nonce.set(frame.subarray(FRAME_HEAD_BYTES, bodyAt))
  return bodyAt
}

/**
 * Decrypts a frame without checking its tag, and computes the tag that it should have. Returns null if the frame is too
 * short for its nonce. The result is not authenticated: trust the body only if the next frame or segment is chained to
 * exactly this tag.
 *
 * In counter mode, encrypting the ciphertext gives the plaintext. Neither result of `seal` here is ever written.
 */
export function trueTag(
  context: FrameContext,
  place: FramePlace,
  frame: Uint8Array,
): { readonly tag: Uint8Array<ArrayBuffer>; readonly body: Uint8Array<ArrayBuffer> } | null {
  const bodyAt = beginStoredFrame(context, place, frame)
  const tagAt = frame.length - TAG_BYTES
  if (bodyAt > tagAt) return null
  const body = new Uint8Array(context.key.seal(nonce, associatedData, frame.subarray(bodyAt, tagAt)).body)
  return { tag: new Uint8Array(context.key.seal(nonce, associatedData, body).tag), body }
}
