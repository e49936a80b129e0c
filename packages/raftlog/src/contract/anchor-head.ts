import { byteCursor, concatBytes, equalBytes, shortText, u8, u32, u64 } from '@leastwise/base'
import { RaftLogError, type RollbackPlace, unsupportedVersion } from '../errors.ts'
import { isLogId, MAX_ID_LENGTH, TAG_BYTES } from '../format/file-header.ts'

/**
 * The record that a rollback anchor stores: the position that a log has reached, and the authentication tag there.
 *
 * Each tag depends on all earlier frames. So a log that has this tag at this position is the same log, and is not older
 * than the head. A head contains no secret.
 */
export interface AnchorHead extends RollbackPlace {
  readonly clusterId: string
  readonly logId: string
  /** Starts at 1. It increases by one whenever an operator accepts an older or a different copy of the log. */
  readonly epoch: number
  /** Increases with each update of the anchor. Of two heads of one log, the later one has the higher count. */
  readonly count: bigint
  /** The authentication tag of the last frame. If the segment has no frame, the tag of its header. */
  readonly tag: Uint8Array
  /**
   * The SHA-256 digest of the log's stored key ring. While the ring is being replaced, the list has the digest of each
   * ring that a crash could leave on disk.
   */
  readonly rings: readonly Uint8Array[]
}

const RING_DIGEST_BYTES = 32
/** A head lists the stored ring, and one more for each attempt to replace it whose outcome is unknown. */
export const MAX_ANCHORED_RINGS = 4
export const MAX_ANCHOR_COUNT: bigint = (1n << 63n) - 1n

const MARK = 0x4c574148 // "LWAH"
const VERSION = 1
const FIXED_BYTES = 4 + 1 + 4 + 5 * 8 + TAG_BYTES + 1
const MAX_EPOCH = 0xffffffff
export const MAX_HEAD_BYTES: number = FIXED_BYTES + MAX_ANCHORED_RINGS * RING_DIGEST_BYTES + 2 * (1 + MAX_ID_LENGTH)

const malformed = (what: string): RaftLogError =>
  new RaftLogError('ANCHOR_MALFORMED', `the head in the rollback anchor ${what}; give the anchor of this log`)

const isProper = (head: AnchorHead): boolean =>
  isLogId(head.clusterId) &&
  isLogId(head.logId) &&
  Number.isInteger(head.epoch) &&
  head.epoch >= 1 &&
  head.epoch <= MAX_EPOCH &&
  head.count >= 1n &&
  [head.count, head.sequence, head.index, head.term].every((value) => value >= 0n && value <= MAX_ANCHOR_COUNT) &&
  Number.isSafeInteger(head.offset) &&
  head.offset >= 0 &&
  head.tag.length === TAG_BYTES &&
  head.rings.length >= 1 &&
  head.rings.length <= MAX_ANCHORED_RINGS &&
  head.rings.every((ring) => ring.length === RING_DIGEST_BYTES)

// Specification: anchors
// - head: `LWAH` ‖ version(1) ‖ epoch(4) ‖ count(8) ‖ segment(8) ‖ bytes(8) ‖ index(8) ‖ term(8) ‖ tag of the last
//   frame(16) ‖ number of rings(1), 1 to 4 ‖ SHA-256 of each key ring(32) ‖ length(1) cluster id ‖ length(1) log id
export function encodeAnchorHead(head: AnchorHead): Uint8Array<ArrayBuffer> {
  if (!isProper(head)) throw new RangeError('a field of the head is out of range')
  const { epoch, count, sequence, offset, index, term, tag, rings, clusterId, logId } = head
  const places = [count, sequence, BigInt(offset), index, term].map(u64)
  const ids = [clusterId, logId].map(shortText)
  return concatBytes([u32(MARK), u8(VERSION), u32(epoch), ...places, tag, u8(rings.length), ...rings, ...ids])
}

export function decodeAnchorHead(bytes: Uint8Array): AnchorHead {
  if (bytes.length > MAX_HEAD_BYTES) throw malformed(`has ${bytes.length} bytes, which exceeds the limit`)
  const cursor = byteCursor(bytes, () => malformed('ends too early'))
  if (cursor.u32() !== MARK) throw malformed('does not begin with its magic bytes')
  const version = cursor.u8()
  if (version !== VERSION) throw unsupportedVersion('the rollback anchor record', version)
  const epoch = cursor.u32()
  const counts = { count: cursor.u64(), sequence: cursor.u64(), offset: Number(cursor.u64()) }
  const position = { index: cursor.u64(), term: cursor.u64() }
  const tag = cursor.bytes(TAG_BYTES)
  const held = cursor.u8()
  if (held < 1 || held > MAX_ANCHORED_RINGS) throw malformed('names an impossible number of key rings')
  const rings = Array.from({ length: held }, () => cursor.bytes(RING_DIGEST_BYTES))
  const ids = { clusterId: cursor.text(), logId: cursor.text() }
  if (cursor.remaining() !== 0) throw malformed('has trailing data')
  const head: AnchorHead = { ...ids, epoch, ...counts, ...position, tag, rings }
  if (!isProper(head)) throw malformed('has an invalid field')
  return head
}

export function isSameHead(one: AnchorHead | null, other: AnchorHead | null): boolean {
  if (one === null || other === null) return one === other
  return equalBytes(encodeAnchorHead(one), encodeAnchorHead(other))
}
