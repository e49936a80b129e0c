import { base64, base64nopad } from '@scure/base'
import { inThisRealm } from './bytes.ts'

/** The library's error is dropped, because it quotes a character of the text, which may be a secret. */
function decodeOrNull(coder: typeof base64, text: string): Uint8Array<ArrayBuffer> | null {
  try {
    return coder.decode(text)
  } catch {
    return null
  }
}

/** Encodes bytes as padded base64 (RFC 4648 section 4). */
export const encodeBase64 = (data: Uint8Array): string => base64.encode(inThisRealm(data))

/**
 * Decodes padded base64. Returns `null` unless the text is canonical (RFC 4648 section 3.5), so that each value has only
 * one encoding. It refuses another alphabet, white space, wrong padding, and unused bits that are not zero.
 */
export const decodeBase64 = (text: string): Uint8Array<ArrayBuffer> | null => decodeOrNull(base64, text)

/** Encodes bytes as base64 without padding. */
export const encodeUnpaddedBase64 = (data: Uint8Array): string => base64nopad.encode(inThisRealm(data))

/** Decodes the output of {@link encodeUnpaddedBase64}. Returns `null` for any other string. */
export const decodeUnpaddedBase64 = (text: string): Uint8Array<ArrayBuffer> | null => decodeOrNull(base64nopad, text)
