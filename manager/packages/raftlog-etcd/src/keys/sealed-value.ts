import { byteCursor, concatBytes, formatHex, shortText, u8, u16, u32, u64 } from '@leastwise/base'
import { decodeFrameHead, type FrameContext, type FrameHead, openFrame, sealFrame } from '@leastwise/log/files/frame.ts'
import type { CipherSuite, RandomSource } from '@leastwise/raftlog/ports.ts'

// Specification: encryption in etcd
// - key of a value: HKDF-SHA256 of the data key with the salt, and `leastwise raftlog-etcd value key v1` ‖ kind(1) ‖
//   sequence(8) ‖ length(1) cluster ‖ length(1) log
// - associated data of its frame: includes the SHA-256 of the 80 bytes before it and the tag before it; its number is 0
// - frame type: 1 for entries, 3 and 4 for chunks, 5 for head and roster

/** Which record of the log a value is; part of its key, so that none can stand for another. */
export const VALUE_KIND: { readonly frame: 1; readonly head: 2; readonly chunk: 3; readonly roster: 4 } = {
  frame: 1,
  head: 2,
  chunk: 3,
  roster: 4,
}

/** One of {@link VALUE_KIND}. */
export type ValueKind = 1 | 2 | 3 | 4

/** Bytes of an authentication tag. */
export const TAG_BYTES = 16
const KEY_ID_BYTES = 16
const SALT_BYTES = 32
// Specification: values in etcd
// - 4: `LWEV`
// - 1: version, 1
// - 1: kind: 1 frame, 2 head, 3 chunk, 4 inside of the roster
// - 2: zero
// - 16: id of the data key
// - 32: salt, made of random bytes and of what is encrypted
// - 8: sequence: number of the frame, of the change, of the chunk; generation of the data key
// - 16: tag of the frame or chunk before; zeros for the first and for others
// - n: one [frame](#frame), with its nonce counted as in version 1: head, encrypted body, tag
const PREFIX_BYTES: number = 8 + KEY_ID_BYTES + SALT_BYTES + 8 + TAG_BYTES
const FRAME_HEAD_BYTES = 40
const MAGIC = 0x4c574556 // "LWEV"
const VERSION = 1
const LABEL = new TextEncoder().encode('leastwise raftlog-etcd value key v1')

/** The tag before the first of a chain. */
export const NO_TAG: Uint8Array<ArrayBuffer> = new Uint8Array(TAG_BYTES)

/** Bytes that sealing adds to a body. */
export const VALUE_OVERHEAD_BYTES: number = PREFIX_BYTES + FRAME_HEAD_BYTES + TAG_BYTES

/** A data key in the clear, with its id as hexadecimal text. */
export interface DataKey {
  readonly id: string
  readonly idBytes: Uint8Array
  readonly dek: Uint8Array
}

/** The log that a value belongs to. */
export interface ValueContext {
  readonly clusterId: string
  readonly logId: string
  readonly suite: CipherSuite
}

/** A value's place: which record, where in its chain, and the tag of the one before. */
export interface ValuePlace {
  readonly kind: ValueKind
  readonly sequence: bigint
  readonly previous: Uint8Array
}

/** The clear parts of a sealed value. They are proven only by {@link openValue}. */
export interface ClearValue extends ValuePlace {
  readonly version: number
  readonly keyId: string
  readonly head: FrameHead
  readonly tag: Uint8Array<ArrayBuffer>
  readonly salt: Uint8Array<ArrayBuffer>
}

/**
 * The key of one value. Each has a salt of its own: managers that race for one place seal different entries for it, and
 * under one key those would share a nonce.
 */
function valueFrames(
  context: ValueContext,
  dek: Uint8Array,
  salt: Uint8Array,
  place: ValuePlace,
  prefix: Uint8Array,
): FrameContext {
  const { clusterId, logId, suite } = context
  const info = concatBytes([LABEL, u8(place.kind), u64(place.sequence), shortText(clusterId), shortText(logId)])
  const key = suite.hkdf(dek, salt, info, 32)
  const frames = { key: suite.aead(key), headerHash: suite.sha256(prefix), life: 0 }
  key.fill(0)
  return frames
}

/**
 * A machine that is set back to a snapshot of its memory draws the same random bytes again. So the salt also depends on what is sealed: two values that differ never
 * share a key.
 */
function saltFor(
  { suite }: ValueContext,
  { dek }: DataKey,
  { kind, sequence, previous }: ValuePlace,
  { type, count, index, term }: Omit<FrameHead, 'bodyBytes'>,
  body: Uint8Array,
  random: RandomSource,
): Uint8Array<ArrayBuffer> {
  const at = [u8(kind), u64(sequence), previous, u8(type), u32(count), u64(index), u64(term)]
  const sealed = concatBytes([...at, suite.sha256(body)])
  return suite.hkdf(dek, random.bytes(SALT_BYTES), sealed, SALT_BYTES)
}

/** Encrypts a value for the store, as one log frame. Each value gets its own key, derived from `key` and a salt. */
export function sealValue(
  context: ValueContext,
  key: DataKey,
  place: ValuePlace,
  head: Omit<FrameHead, 'bodyBytes'>,
  body: Uint8Array,
  random: RandomSource,
): { readonly value: Uint8Array<ArrayBuffer>; readonly tag: Uint8Array<ArrayBuffer> } {
  const salt = saltFor(context, key, place, head, body, random)
  const { kind, sequence, previous } = place
  const prefix = concatBytes([u32(MAGIC), u8(VERSION), u8(kind), u16(0), key.idBytes, salt, u64(sequence), previous])
  const frames = valueFrames(context, key.dek, salt, place, prefix)
  const { parts, tag } = sealFrame(
    frames,
    { number: 0, previous },
    { ...head, bodyBytes: body.length },
    body,
    context.suite,
  )
  return { value: concatBytes([prefix, ...parts]), tag: new Uint8Array(tag) }
}

/** Decodes the unencrypted fields of a stored value. Returns null if the bytes do not have that format. */
export function decodeValue(bytes: Uint8Array, suite: CipherSuite): ClearValue | null {
  if (bytes.length < VALUE_OVERHEAD_BYTES) return null
  const cursor = byteCursor(bytes, () => new RangeError('value is too short'))
  if (cursor.u32() !== MAGIC) return null
  const version = cursor.u8()
  const kind = cursor.u8()
  if (cursor.u16() !== 0 || kind < 1 || kind > 4) return null
  const keyId = formatHex(cursor.bytes(KEY_ID_BYTES))
  const salt = cursor.bytes(SALT_BYTES)
  const sequence = cursor.u64()
  const previous = cursor.bytes(TAG_BYTES)
  const head = decodeFrameHead(bytes.subarray(PREFIX_BYTES), suite)
  if (head?.life !== 0 || bytes.length !== VALUE_OVERHEAD_BYTES + head.bodyBytes) return null
  const tag = new Uint8Array(bytes.subarray(bytes.length - TAG_BYTES))
  return { version, kind: kind as ValueKind, keyId, salt, sequence, previous, head, tag }
}

/** Opens a whole value that {@link decodeValue} has read; null if it was not sealed under this key for its place. */
export function openValue(
  context: ValueContext,
  dek: Uint8Array,
  clear: ClearValue,
  bytes: Uint8Array,
): Uint8Array<ArrayBuffer> | null {
  const frames = valueFrames(context, dek, clear.salt, clear, bytes.subarray(0, PREFIX_BYTES))
  return openFrame(frames, { number: 0, previous: clear.previous }, bytes.subarray(PREFIX_BYTES))
}

/** Version that this release writes, and the only one that it reads. */
export const VALUE_VERSION: number = VERSION
