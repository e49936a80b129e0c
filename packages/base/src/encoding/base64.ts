// Base64 of RFC 4648 section 4. The options have no prototype, so that a polluted one cannot choose another alphabet.

import { checkBytes } from '../arguments/argument-checks.ts'

const PADDED = { __proto__: null, omitPadding: false }
const UNPADDED = { __proto__: null, omitPadding: true }

/** Without this error at the import, an older runtime would call each valid key and certificate malformed. */
function requireBase64(): typeof Uint8Array {
  if (typeof Uint8Array.fromBase64 !== 'function')
    throw new TypeError('Leastwise needs Node 26.15 or newer, or another runtime with Uint8Array.fromBase64')
  return Uint8Array
}

const Bytes = /* @__PURE__ */ requireBase64()

/** The check comes first, because the error of `toBase64` would quote a wrong value. */
function encode(data: Uint8Array, form: typeof PADDED): string {
  checkBytes('binary data', data)
  return Bytes.prototype.toBase64.call(data, form)
}

/** The decoder skips white space and unused bits, so only the way back shows that a text is canonical. */
function decode(text: string, form: typeof PADDED): Uint8Array<ArrayBuffer> | null {
  try {
    const bytes = Bytes.fromBase64(text)
    return encode(bytes, form) === text ? bytes : null
  } catch {
    return null
  }
}

/** Encodes bytes as padded base64. */
export const encodeBase64 = (data: Uint8Array): string => encode(data, PADDED)

/**
 * Decodes padded base64. Returns `null` unless the text is canonical (RFC 4648 section 3.5), so that each value has only
 * one encoding. It refuses another alphabet, white space, wrong padding, and unused bits that are not zero.
 */
export const decodeBase64 = (text: string): Uint8Array<ArrayBuffer> | null => decode(text, PADDED)

/** Encodes bytes as base64 without padding. */
export const encodeUnpaddedBase64 = (data: Uint8Array): string => encode(data, UNPADDED)

/** Decodes the output of {@link encodeUnpaddedBase64}. Returns `null` for any other string. */
export const decodeUnpaddedBase64 = (text: string): Uint8Array<ArrayBuffer> | null => decode(text, UNPADDED)
