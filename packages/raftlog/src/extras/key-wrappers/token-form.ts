import { byteCursor, concatBytes, shortText, u8, u32 } from '@leastwise/base'
import { MAX_WRAPPED_BYTES } from '../../keys/keyring.ts'

/** The decoded fields of a key that was wrapped with Web Crypto, for example in an HSM. */
export interface TokenWrapping {
  /** The unencrypted header, which is authenticated as associated data. */
  readonly head: Uint8Array<ArrayBuffer>
  readonly iv: Uint8Array<ArrayBuffer>
  /** The encrypted key, followed by the authentication tag of {@link TAG_BYTES} bytes. */
  readonly sealed: Uint8Array<ArrayBuffer>
}

/** The length of the initialization vector, in bytes (NIST SP 800-38D section 8.2.2). */
export const IV_BYTES = 12
/** The length of the authentication tag, in bytes. */
export const TAG_BYTES = 16

const MARK = 0x4c574854 // "LWHT"
const VERSION = 1

// Specification: key wrappers
//   wrapper | id in the key ring | bytes
// - Web Crypto, as in an HSM | `web-crypto-` and a name | `LWHT` ‖ version(1) ‖ length(1) name ‖ iv(12) ‖ AES-256-GCM
//   of the key ‖ tag(16). All before the iv is associated data
/** Encodes the header of a key that is wrapped with Web Crypto: magic number, version and the wrapper's name. */
export const encodeTokenHead = (name: string): Uint8Array<ArrayBuffer> =>
  concatBytes([u32(MARK), u8(VERSION), shortText(name)])

export const encodeTokenWrapping = ({ head, iv, sealed }: TokenWrapping): Uint8Array<ArrayBuffer> =>
  concatBytes([head, iv, sealed])

/** Decodes a result of {@link encodeTokenWrapping}. Returns null if it has a wrong length or another `head`. */
export function decodeTokenWrapping(wrapped: Uint8Array, head: Uint8Array<ArrayBuffer>): TokenWrapping | null {
  if (wrapped.length > MAX_WRAPPED_BYTES || wrapped.length < head.length + IV_BYTES + TAG_BYTES) return null
  const cursor = byteCursor(wrapped, () => new RangeError('ends too early'))
  if (!cursor.bytes(head.length).every((byte, at) => byte === head[at])) return null
  return { head, iv: cursor.bytes(IV_BYTES), sealed: cursor.bytes(cursor.remaining()) }
}
