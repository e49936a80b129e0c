import { byteCursor, concatBytes, u32 } from '@leastwise/base'
import { BOX_NONCE_BYTES, BOX_OVERHEAD_BYTES, openBox, sealBox } from '../../keys/secretbox.ts'

/**
 * The cost parameters of scrypt (RFC 7914 section 2). A key derivation takes 128 · 2^logN · r bytes of memory, and time
 * in proportion to 2^logN · r · p.
 */
export interface ScryptCost {
  readonly logN: number
  readonly r: number
  readonly p: number
}

/** The scrypt cost and salt with which a key is derived from a passphrase. */
export interface Stretch {
  readonly cost: ScryptCost
  readonly salt: Uint8Array<ArrayBuffer>
}

/** The default scrypt cost: 128 MiB and about half a second. OWASP's Password Storage Cheat Sheet lists it first. */
export const DEFAULT_SCRYPT_COST: ScryptCost = { logN: 17, r: 8, p: 1 }
/** The length of the scrypt salt, in bytes. */
export const SCRYPT_SALT_BYTES = 32

// r is 8, as in RFC 7914. Another value has no benefit. The bounds allow 32 to 256 MiB, and one to eight times the
// default work. The upper bounds keep an untrusted file from using up the machine's memory, or more than a few seconds.
const R = 8
const MIN_LOG_N = 15
const MAX_LOG_N = 18
const MIN_WORK = 2 ** 17
const MAX_WORK = 2 ** 20

/** Whether a scrypt cost is within the limits, which apply to options and to stored keys. `weak` has no minimum. */
export function isAcceptedCost({ logN, r, p }: ScryptCost, bounds: 'strong' | 'weak'): boolean {
  if (!Number.isInteger(logN) || !Number.isInteger(p) || r !== R) return false
  const work = 2 ** logN * p
  const bounded = logN >= 1 && logN <= MAX_LOG_N && p >= 1 && work <= MAX_WORK && p <= 0xff
  return bounded && (bounds === 'weak' || (logN >= MIN_LOG_N && work >= MIN_WORK))
}

const MARK = 0x4c574b50 // "LWKP"
const VERSION = 1
const HEAD_BYTES = 8 + SCRYPT_SALT_BYTES
const MAX_KEY_BYTES = 1024

// Specification: key wrappers
//   wrapper | id in the key ring | bytes
// - passphrase | `passphrase` | `LWKP` ‖ version(1) ‖ log2 N(1) ‖ r(1) ‖ p(1) ‖ salt(32) ‖ nonce(24) ‖ secretbox. Its
//   key is HKDF-SHA256 of scrypt (RFC 7914) of the passphrase in UTF-8 and normal form C, without salt, with
//   `leastwise raftlog passphrase key v1` and the first 40 bytes as info
/** Encodes the header of a key that is wrapped with a passphrase: magic number, version, scrypt cost and salt. */
export const encodeStretch = ({ cost, salt }: Stretch): Uint8Array<ArrayBuffer> =>
  concatBytes([u32(MARK), Uint8Array.of(VERSION, cost.logN, cost.r, cost.p), salt])

/** Decodes the scrypt cost and salt of a wrapped key. Returns null if the format is wrong or the cost out of range. */
export function decodeStretch(wrapped: Uint8Array, bounds: 'strong' | 'weak'): Stretch | null {
  const overhead = HEAD_BYTES + BOX_NONCE_BYTES + BOX_OVERHEAD_BYTES
  if (wrapped.length < overhead || wrapped.length > overhead + MAX_KEY_BYTES) return null
  const cursor = byteCursor(wrapped, () => new RangeError('ends too early'))
  if (cursor.u32() !== MARK || cursor.u8() !== VERSION) return null
  const cost = { logN: cursor.u8(), r: cursor.u8(), p: cursor.u8() }
  return isAcceptedCost(cost, bounds) ? { cost, salt: cursor.bytes(SCRYPT_SALT_BYTES) } : null
}

/** Encrypts the key `plain` with `key`, which was derived from a passphrase. */
export function sealStretched(
  plain: Uint8Array,
  { head, nonce, key }: { readonly head: Uint8Array; readonly nonce: Uint8Array; readonly key: Uint8Array },
): Uint8Array<ArrayBuffer> {
  if (plain.length > MAX_KEY_BYTES) throw new RangeError(`key must have at most ${MAX_KEY_BYTES} bytes`)
  return concatBytes([head, nonce, sealBox(plain, nonce, key)])
}

/** Decrypts a result of {@link sealStretched}. Returns null if `key` is wrong or the data was changed. */
export function openStretched(wrapped: Uint8Array, key: Uint8Array): Uint8Array<ArrayBuffer> | null {
  const box = HEAD_BYTES + BOX_NONCE_BYTES
  return openBox(wrapped.subarray(box), wrapped.subarray(HEAD_BYTES, box), key)
}
