const ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/'
const PAD = 0x3d
const CODES = Uint8Array.from(ALPHABET, (letter) => letter.charCodeAt(0))
// Marks an invalid character. Valid values are below 64, so this bit survives a bitwise OR with them.
const NO_LETTER = 0x80
const VALUES = new Uint8Array(256).fill(NO_LETTER)
for (const [value, code] of CODES.entries()) VALUES[code] = value

/** Returns the length of the padded base64 encoding of `length` bytes. */
export const base64Length = (length: number): number => Math.ceil(length / 3) * 4

/**
 * Encodes the bytes of `data` from `start` to `end` as padded base64, and writes the result into `out` at the offset
 * `to`.
 */
export function writeBase64(data: Uint8Array, start: number, end: number, out: Uint8Array, to: number): void {
  let at = to
  let from = start
  for (; from + 2 < end; from += 3) {
    const word = ((data[from] ?? 0) << 16) | ((data[from + 1] ?? 0) << 8) | (data[from + 2] ?? 0)
    out[at] = CODES[word >> 18] ?? 0
    out[at + 1] = CODES[(word >> 12) & 63] ?? 0
    out[at + 2] = CODES[(word >> 6) & 63] ?? 0
    out[at + 3] = CODES[word & 63] ?? 0
    at += 4
  }
  if (from === end) return
  const two = from + 1 < end
  const word = ((data[from] ?? 0) << 16) | (two ? (data[from + 1] ?? 0) << 8 : 0)
  out[at] = CODES[word >> 18] ?? 0
  out[at + 1] = CODES[(word >> 12) & 63] ?? 0
  out[at + 2] = two ? (CODES[(word >> 6) & 63] ?? 0) : PAD
  out[at + 3] = PAD
}

/** Encodes data as padded base64 (RFC 4648 section 4), and returns the characters as ASCII bytes. */
export function encodeBase64(data: Uint8Array): Uint8Array<ArrayBuffer> {
  const out = new Uint8Array(base64Length(data.length))
  writeBase64(data, 0, data.length, out, 0)
  return out
}

/**
 * Decodes the base64 in `text` from `start` to `end`, and writes the bytes into `out` at the offset `to`. The range
 * must consist of groups of four characters without padding.
 *
 * @returns False if a character is not valid base64. The content of `out` is then undefined.
 */
export function readBase64Groups(text: Uint8Array, start: number, end: number, out: Uint8Array, to: number): boolean {
  let at = to
  let all = 0
  for (let from = start; from < end; from += 4) {
    const first = VALUES[text[from] ?? 0] ?? NO_LETTER
    const second = VALUES[text[from + 1] ?? 0] ?? NO_LETTER
    const third = VALUES[text[from + 2] ?? 0] ?? NO_LETTER
    const fourth = VALUES[text[from + 3] ?? 0] ?? NO_LETTER
    all |= first | second | third | fourth
    out[at] = (first << 2) | (second >> 4)
    out[at + 1] = (second << 4) | (third >> 2)
    out[at + 2] = (third << 6) | fourth
    at += 3
  }
  return all < NO_LETTER
}

/**
 * Returns how many bytes the base64 in `text` from `start` to `end` decodes to. The length of the range must be a
 * multiple of four.
 */
export function decodedLength(text: Uint8Array, start: number, end: number): number {
  if (end === start) return 0
  const padding = text[end - 1] !== PAD ? 0 : text[end - 2] !== PAD ? 1 : 2
  return ((end - start) / 4) * 3 - padding
}

/**
 * Decodes the last four characters of a base64 text, which may include padding. Writes the bytes into `out` at the
 * offset `to`.
 *
 * @returns False if the characters are not canonical base64, for example if unused bits are not zero.
 */
export function readLastGroup(text: Uint8Array, start: number, out: Uint8Array, to: number): boolean {
  if (text[start + 3] !== PAD) return readBase64Groups(text, start, start + 4, out, to)
  const first = VALUES[text[start] ?? 0] ?? NO_LETTER
  const second = VALUES[text[start + 1] ?? 0] ?? NO_LETTER
  if ((first | second) >= NO_LETTER) return false
  out[to] = (first << 2) | (second >> 4)
  if (text[start + 2] === PAD) return (second & 15) === 0
  const third = VALUES[text[start + 2] ?? 0] ?? NO_LETTER
  out[to + 1] = (second << 4) | (third >> 2)
  return third < NO_LETTER && (third & 3) === 0
}

/**
 * Decodes base64 that is given as ASCII bytes. Returns `null` unless the text is canonical (RFC 4648 section 3.5), so
 * that each value has only one encoding. It refuses another alphabet, a wrong length, wrong padding, and unused bits
 * that are not zero.
 */
export function decodeBase64(text: Uint8Array): Uint8Array<ArrayBuffer> | null {
  const { length } = text
  if (length % 4 !== 0) return null
  const out = new Uint8Array(decodedLength(text, 0, length))
  if (length === 0) return out
  const last = length - 4
  const canonical = readBase64Groups(text, 0, last, out, 0) && readLastGroup(text, last, out, (last / 4) * 3)
  return canonical ? out : null
}

/** Encodes bytes as a base64 string without padding. */
export function encodeUnpaddedBase64(data: Uint8Array): string {
  const letters = encodeBase64(data)
  const text = new TextDecoder().decode(letters.subarray(0, Math.ceil((data.length * 4) / 3)))
  letters.fill(0) // The data may be a key.
  return text
}

/** Decodes the output of {@link encodeUnpaddedBase64}. Returns `null` for any other string. */
export function decodeUnpaddedBase64(text: string): Uint8Array<ArrayBuffer> | null {
  if (text.includes('=')) return null
  const letters = new TextEncoder().encode(text.padEnd(Math.ceil(text.length / 4) * 4, '='))
  const data = decodeBase64(letters)
  letters.fill(0)
  return data
}
