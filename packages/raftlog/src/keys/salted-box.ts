import { concatBytes } from '@leastwise/base'
import { BOX_NONCE_BYTES, BOX_OVERHEAD_BYTES, openBox } from './secretbox.ts'

/** SHA-512. */
export type Hash512 = (data: Uint8Array) => Uint8Array

// Table (key wrappers):
// - derived from the unlock key | the same | `LWKU` ‖ version(1) ‖ salt(32) ‖ nonce(24) ‖ secretbox. Its key is SHA-512 of
//   `leastwise raftlog salted unlock key v1` ‖ unlock key ‖ salt, cut to 32 bytes
/** What begins a key that is wrapped under a salted unlock key: "LWKU", and the version. */
export const SALTED_MARK: Uint8Array<ArrayBuffer> = Uint8Array.of(0x4c, 0x57, 0x4b, 0x55, 1)
/** Bytes of the salt. */
export const WRAPPER_SALT_BYTES = 32

const LABEL = new TextEncoder().encode('leastwise raftlog salted unlock key v1')
const KEY_BYTES = 32
const NONCE_AT: number = SALTED_MARK.length + WRAPPER_SALT_BYTES
const BOX_AT: number = NONCE_AT + BOX_NONCE_BYTES

/** The first half of SHA-512 of the label, the unlock key and the salt. */
export function keyOfSalt(kek: Uint8Array, salt: Uint8Array, hash: Hash512): Uint8Array<ArrayBuffer> {
  const bytes = concatBytes([LABEL, kek, salt])
  const key = new Uint8Array(hash(bytes).subarray(0, KEY_BYTES))
  bytes.fill(0)
  return key
}

/** What was wrapped under a salted unlock key; null if it has another form, or if there is no key or a wrong one. */
export function openSalted(
  wrapped: Uint8Array,
  keyOf: (salt: Uint8Array) => Uint8Array | null,
): Uint8Array<ArrayBuffer> | null {
  if (wrapped.length < BOX_AT + BOX_OVERHEAD_BYTES || !SALTED_MARK.every((byte, at) => wrapped[at] === byte))
    return null
  const key = keyOf(wrapped.subarray(SALTED_MARK.length, NONCE_AT))
  return key === null ? null : openBox(wrapped.subarray(BOX_AT), wrapped.subarray(NONCE_AT, BOX_AT), key)
}
