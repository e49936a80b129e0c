import { concatBytes, readFields, shortText, u8, u16, u32 } from '@leastwise/base'
import { MAX_WRAPPED_BYTES } from '@leastwise/raftlog/keys/keyring.ts'
import { BOX_NONCE_BYTES, BOX_OVERHEAD_BYTES, openBox, sealBox } from '@leastwise/raftlog/keys/secretbox.ts'
import { labelledHash } from '@leastwise/raftlog/wrappers/labelled-hash.ts'
import { isKmsCiphertext, type KmsCiphertext } from './kms-ciphertext.ts'

// The plug-in encrypts only a random seed, which is used once. This file encrypts the data key, with a key that is
// derived from the seed and from the stored header. So the service never sees a data key. A changed byte is detected,
// whichever cipher the service uses.

/** The decoded fields of a key that `kmsWrapper` has wrapped. */
export interface KmsWrapping {
  readonly sealed: KmsCiphertext
  /** The encoded bytes before the nonce. The encryption key is derived from them and from the seed. */
  readonly head: Uint8Array<ArrayBuffer>
  readonly nonce: Uint8Array<ArrayBuffer>
  readonly box: Uint8Array<ArrayBuffer>
}

/** The length in bytes of the random seed that the KMS plug-in encrypts. */
export const KMS_SEED_BYTES = 32

const MARK = 0x4c574b4d // "LWKM"
const VERSION = 1
const KEY_LABEL = 'leastwise raftlog kms key v1'
const KEY_BYTES = 32
const text = new TextEncoder()

// Specification: key wrappers
//   wrapper | id in the key ring | bytes
// - key service | `kms-v2`, `kms-v2-NAME` | `LWKM` ‖ version(1) ‖ length(2) key id ‖ length(2) ciphertext ‖ number(1)
//   of annotations, each length(1) name ‖ length(2) value, in ascending order ‖ nonce(24) ‖ secretbox. Its key is
//   H(`leastwise raftlog kms key v1`, seed, everything before the nonce), cut to 32 bytes. The ciphertext is the seed
//   (32 random bytes), encrypted by the service. Key id and ciphertext have at most 1024 bytes, and there are at most
//   16 annotations
/** Encodes the header of a wrapped key: all fields before the nonce. */
function encodeHead({ ciphertext, keyId, annotations }: KmsCiphertext): Uint8Array<ArrayBuffer> {
  const id = text.encode(keyId)
  const shown = annotations.flatMap(({ key, value }) => [shortText(key), u16(value.length), value])
  const sealed = [u16(id.length), id, u16(ciphertext.length), ciphertext]
  return concatBytes([u32(MARK), u8(VERSION), ...sealed, u8(annotations.length), ...shown])
}

/** Whether a key of `keyBytes` bytes fits in a key ring when it is wrapped together with this KMS ciphertext. */
export const fitsWrapping = (sealed: KmsCiphertext, keyBytes: number): boolean =>
  encodeHead(sealed).length + BOX_NONCE_BYTES + BOX_OVERHEAD_BYTES + keyBytes <= MAX_WRAPPED_BYTES

/** Encrypts the key `plain` with a key derived from `seed`. The result also contains `sealed`, the encrypted seed. */
export function sealWithSeed(
  plain: Uint8Array,
  { sealed, seed, nonce }: { readonly sealed: KmsCiphertext; readonly seed: Uint8Array; readonly nonce: Uint8Array },
): Uint8Array<ArrayBuffer> {
  const head = encodeHead(sealed)
  const key = labelledHash(KEY_LABEL, [seed, head], KEY_BYTES)
  const box = sealBox(plain, nonce, key)
  key.fill(0)
  return concatBytes([head, nonce, box])
}

/** Decrypts a key that {@link sealWithSeed} has encrypted. Returns null if the seed is wrong or the data changed. */
export function openWithSeed({ head, nonce, box }: KmsWrapping, seed: Uint8Array): Uint8Array<ArrayBuffer> | null {
  if (seed.length !== KMS_SEED_BYTES) return null
  const key = labelledHash(KEY_LABEL, [seed, head], KEY_BYTES)
  const plain = openBox(box, nonce, key)
  key.fill(0)
  return plain
}

/** Decodes a result of {@link sealWithSeed} without decrypting it. Returns null for other bytes. */
export function decodeKmsWrapping(wrapped: Uint8Array): KmsWrapping | null {
  if (wrapped.length > MAX_WRAPPED_BYTES) return null
  return readFields(wrapped, (cursor) => {
    if (cursor.u32() !== MARK || cursor.u8() !== VERSION) return null
    const keyId = decodeText(cursor.bytes(cursor.u16()))
    const ciphertext = cursor.bytes(cursor.u16())
    const annotations = Array.from({ length: cursor.u8() }, () => ({
      key: decodeText(cursor.bytes(cursor.u8())) ?? '',
      value: cursor.bytes(cursor.u16()),
    }))
    const head = new Uint8Array(wrapped.subarray(0, cursor.offset()))
    const nonce = cursor.bytes(BOX_NONCE_BYTES)
    const box = cursor.bytes(cursor.remaining())
    if (keyId === null || box.length < BOX_OVERHEAD_BYTES) return null
    const sealed = { ciphertext, keyId, annotations }
    return isKmsCiphertext(sealed) ? { sealed, head, nonce, box } : null
  })
}

/** Decodes UTF-8. Returns null if the bytes are not valid UTF-8. */
function decodeText(bytes: Uint8Array): string | null {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes)
  } catch {
    return null
  }
}
