import { concatBytes } from '@leastwise/base'
import { BOX_NONCE_BYTES, BOX_OVERHEAD_BYTES, openBox } from './secretbox.ts'

/** A function that returns the SHA-512 digest of its input. */
export type Hash512 = (data: Uint8Array) => Uint8Array

// Specification: key wrappers
//   wrapper | id in the key ring | bytes
// - derived from the unlock key | the same | `LWKU` ‖ version(1) ‖ salt(32) ‖ nonce(24) ‖ secretbox. Its key is SHA-512
//   of `leastwise raftlog salted unlock key v1` ‖ unlock key ‖ salt, cut to 32 bytes
/** The magic number ("LWKU") and version at the start of a key that `derivedKeyWrapper` has wrapped. */
export const SALTED_MARK: Uint8Array<ArrayBuffer> = Uint8Array.of(0x4c, 0x57, 0x4b, 0x55, 1)
/** The length in bytes of the salt with which a key is derived from the unlock key. */
export const WRAPPER_SALT_BYTES = 32

const LABEL = new TextEncoder().encode('leastwise raftlog salted unlock key v1')
const KEY_BYTES = 32
const NONCE_AT: number = SALTED_MARK.length + WRAPPER_SALT_BYTES
const BOX_AT: number = NONCE_AT + BOX_NONCE_BYTES

/** Derives a key from the unlock key and a salt: the first 32 bytes of SHA-512(label ‖ unlock key ‖ salt). */
export function keyOfSalt(kek: Uint8Array, salt: Uint8Array, hash: Hash512): Uint8Array<ArrayBuffer> {
  const bytes = concatBytes([LABEL, kek, salt])
  const digest = hash(bytes)
  bytes.fill(0)
  const key = new Uint8Array(digest.subarray(0, KEY_BYTES))
  digest.fill(0)
  return key
}

/**
 * Decrypts a key that `derivedKeyWrapper` has wrapped. `keyOf` returns the derived key for a salt. Returns null if the
 * format is wrong, or if that key is null or wrong.
 */
export function openSalted(
  wrapped: Uint8Array,
  keyOf: (salt: Uint8Array) => Uint8Array | null,
): Uint8Array<ArrayBuffer> | null {
  if (wrapped.length < BOX_AT + BOX_OVERHEAD_BYTES || !SALTED_MARK.every((byte, at) => wrapped[at] === byte))
    return null
  const key = keyOf(wrapped.subarray(SALTED_MARK.length, NONCE_AT))
  return key === null ? null : openBox(wrapped.subarray(BOX_AT), wrapped.subarray(NONCE_AT, BOX_AT), key)
}
