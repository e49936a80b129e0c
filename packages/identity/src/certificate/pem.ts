// PEM in the canonical form of RFC 7468 section 3: lines of 64 characters that end in LF, no headers, and no text around
// the blocks. So formatting a parsed block gives the same bytes. `pem-file.ts` converts other forms to this one.

import { decodeBase64, encodeBase64 } from '@leastwise/base'
import type { Refusal } from '../der/reader.ts'
import { IdentityError } from '../errors.ts'

export type PemLabel = 'CERTIFICATE' | 'CERTIFICATE REQUEST' | 'X509 CRL'

const encoder = new TextEncoder()
// A byte order mark stays in the text, where it is refused.
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
const LINE = 64
const DASH = 0x2d

// A shared buffer for short-lived text that is not secret. It is large enough for a node's certificates.
const SCRATCH_BYTES = 8 * 1024
const scratch = new Uint8Array(SCRATCH_BYTES)
// One UTF-16 code unit of a string takes at most this many bytes in UTF-8.
const MAX_UNIT_BYTES = 3

export function formatPem(label: PemLabel, der: Uint8Array): string {
  const letters = encodeBase64(der)
  const lines = [`-----BEGIN ${label}-----`]
  for (let at = 0; at < letters.length; at += LINE) lines.push(letters.slice(at, at + LINE))
  lines.push(`-----END ${label}-----\n`)
  return lines.join('\n')
}

/** DER never starts with a dash. */
export const isPem = (input: string | Uint8Array): boolean => typeof input === 'string' || input[0] === DASH

/**
 * Encodes a string as UTF-8, and returns bytes unchanged. The result may be in a shared buffer, which the next call of
 * this function overwrites. Characters outside ASCII become bytes that the PEM parser refuses.
 */
export function pemBytes(input: string | Uint8Array): Uint8Array {
  if (typeof input !== 'string') return input
  if (input.length * MAX_UNIT_BYTES > SCRATCH_BYTES) return encoder.encode(input)
  return scratch.subarray(0, encoder.encodeInto(input, scratch).written)
}

const boundaries = (label: PemLabel): { readonly begin: Uint8Array; readonly end: Uint8Array } => ({
  begin: encoder.encode(`-----BEGIN ${label}-----\n`),
  end: encoder.encode(`-----END ${label}-----\n`),
})
const BOUNDARIES = {
  CERTIFICATE: boundaries('CERTIFICATE'),
  'CERTIFICATE REQUEST': boundaries('CERTIFICATE REQUEST'),
  'X509 CRL': boundaries('X509 CRL'),
} as const

const startsWith = (bytes: Uint8Array, at: number, expected: Uint8Array): boolean => {
  if (at + expected.length > bytes.length) return false
  for (let index = 0; index < expected.length; index += 1) if (bytes[at + index] !== expected[index]) return false
  return true
}

/** Returns the DER of each block. There must be at least one. */
export function parsePem(label: PemLabel, text: Uint8Array, refusal: Refusal): readonly Uint8Array<ArrayBuffer>[] {
  const { begin, end } = BOUNDARIES[label]
  const refused = (problem: string): IdentityError =>
    new IdentityError(
      refusal.code,
      `${refusal.document} ${problem}; send only PEM blocks of that type, in lines of ${LINE} characters`,
    )
  const blocks: Uint8Array<ArrayBuffer>[] = []
  let at = 0
  do {
    if (!startsWith(text, at, begin)) throw refused(`does not begin with the BEGIN line of a ${label.toLowerCase()}`)
    at += begin.length
    const stop = text.indexOf(DASH, at)
    if (stop === -1 || !startsWith(text, stop, end)) throw refused('has a line of the wrong length, or is truncated')
    blocks.push(decodeLines(text.subarray(at, stop), refused))
    at = stop + end.length
  } while (at < text.length)
  return blocks
}

/** Decodes the lines between the boundaries of one PEM block. Each ends with LF, and all but the last are full. */
function decodeLines(lines: Uint8Array, refused: (problem: string) => IdentityError): Uint8Array<ArrayBuffer> {
  // If exactly one byte follows the full lines, that byte is the LF of an empty line.
  if (lines.length % (LINE + 1) === 1) throw refused('has an empty line')
  const text = decoder.decode(lines)
  let letters = ''
  for (let start = 0; start < text.length; start += LINE + 1) {
    const lineEnd = Math.min(start + LINE, text.length - 1)
    if (text[lineEnd] !== '\n') throw refused('has a line of the wrong length')
    letters += text.slice(start, lineEnd)
  }
  const der = decodeBase64(letters)
  if (der === null || der.length === 0) throw refused('has content that is not canonical base64')
  return der
}
