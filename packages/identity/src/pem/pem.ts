import { base64Length, decodedLength, readBase64Groups, readLastGroup, writeBase64 } from '@leastwise/base'
import { allocate } from '../der/page.ts'
import type { Refusal } from '../der/reader.ts'
import { IdentityError } from '../errors.ts'

/** The label in the BEGIN and END lines of a PEM block. */
export type PemLabel = 'CERTIFICATE' | 'CERTIFICATE REQUEST' | 'X509 CRL'

const encoder = new TextEncoder()
const decoder = new TextDecoder()
const LINE = 64
const LINE_BYTES = 48
const NEWLINE = 0x0a
const DASH = 0x2d

// A shared buffer for short-lived text that is not secret. It is large enough for a node's certificates.
const SCRATCH_BYTES = 8 * 1024
const scratch = new Uint8Array(SCRATCH_BYTES)
// One UTF-16 code unit of a string takes at most this many bytes in UTF-8.
const MAX_UNIT_BYTES = 3

/**
 * Formats DER as one PEM block in the canonical form of RFC 7468 section 3: lines of 64 characters, each ending in LF.
 */
export function formatPem(label: PemLabel, der: Uint8Array): string {
  const { begin, end } = BOUNDARIES[label]
  const letters = base64Length(der.length)
  const length = begin.length + letters + Math.ceil(letters / LINE) + end.length
  const out = length > SCRATCH_BYTES ? new Uint8Array(length) : scratch
  out.set(begin)
  let to = begin.length
  for (let from = 0; from < der.length; from += LINE_BYTES) {
    const stop = Math.min(from + LINE_BYTES, der.length)
    writeBase64(der, from, stop, out, to)
    to += base64Length(stop - from)
    out[to] = NEWLINE
    to += 1
  }
  out.set(end, to)
  return decoder.decode(out.subarray(0, length))
}

/**
 * Whether `input` should be parsed as PEM: it is a string, or it starts with a dash. A DER structure never starts with
 * a dash.
 */
export const isPem = (input: string | Uint8Array): boolean => typeof input === 'string' || input[0] === DASH

/**
 * Encodes a string as UTF-8, and returns bytes unchanged. The result may be in a shared buffer, which the next call of
 * this function or of {@link formatPem} overwrites. Characters outside ASCII become bytes that the PEM parser refuses.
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

/**
 * Parses one or more PEM blocks, and returns the DER of each in order. Only the canonical form is accepted: no headers,
 * no surrounding text, no CRLF, and no other line width. So formatting the result gives the same bytes.
 *
 * @throws {@link IdentityError} with the code in `refusal` for any other input, including empty input.
 */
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
    const block = readBlock(text, at, end, refused)
    blocks.push(block)
    const letters = base64Length(block.length)
    at += letters + Math.ceil(letters / LINE) + end.length
  } while (at < text.length)
  return blocks
}

/**
 * Decodes the base64 lines of one PEM block. They begin at the offset `start`, and the boundary line `end` follows
 * them.
 */
function readBlock(
  text: Uint8Array,
  start: number,
  end: Uint8Array,
  refused: (problem: string) => IdentityError,
): Uint8Array<ArrayBuffer> {
  const notBase64 = (): IdentityError => refused('has content that is not canonical base64')
  const stop = text.indexOf(DASH, start)
  const lines = stop - start
  // Every line but the last has 64 characters. Each line ends with LF.
  const letters = lines - Math.ceil(lines / (LINE + 1))
  if (stop === -1 || !startsWith(text, stop, end)) throw refused('has a line of the wrong length, or is truncated')
  // If exactly one byte follows the full lines, that byte is the LF of an empty line.
  if (lines % (LINE + 1) === 1) throw refused('has an empty line')
  if (letters < 4 || letters % 4 !== 0) throw notBase64()
  for (let lineEnd = start + LINE; lineEnd < stop; lineEnd += LINE + 1)
    if (text[lineEnd] !== NEWLINE) throw refused('has a line of the wrong length')
  if (text[stop - 1] !== NEWLINE) throw refused('has a line of the wrong length')

  // The padding is at the very end, before the last LF.
  const out = allocate(decodedLength(text, stop - 5, stop - 1) + ((letters - 4) / 4) * 3)
  let to = 0
  let line = start
  for (; line + LINE + 1 < stop; line += LINE + 1) {
    if (!readBase64Groups(text, line, line + LINE, out, to)) throw notBase64()
    to += LINE_BYTES
  }
  const last = stop - 5
  if (!readBase64Groups(text, line, last, out, to)) throw notBase64()
  if (!readLastGroup(text, last, out, to + ((last - line) / 4) * 3)) throw notBase64()
  return out
}
