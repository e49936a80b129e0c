// Escapes the value of a secret for each format that a template can have.

import { type Escape } from '@leastwise/secrets/templates/placeholder.ts'

/**
 * Escapes a value so that a parser of the format reads exactly that value, and never takes a part of it for syntax.
 *
 * @returns `null` on success. Otherwise a text that names the content which the format cannot hold, and the remedy.
 */
type Escaper = (value: Uint8Array, write: (bytes: Uint8Array) => void) => string | null

/**
 * Returns the escaped form of a character, `null` if the format cannot hold it, or `undefined` if it needs no escape.
 */
type Form = (character: number) => string | null | undefined

const encoder = new TextEncoder()

const hex = (number: number, digits: number): string => number.toString(16).toUpperCase().padStart(digits, '0')

/** Returns the length of the UTF-8 sequence that starts with this byte, or 0 if no sequence starts with it. */
const lengthBy = (lead: number): number =>
  lead < 0x80 ? 1 : lead < 0xc2 ? 0 : lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : lead < 0xf5 ? 4 : 0

/**
 * Decodes the UTF-8 character at `at`, and returns it with the offset of the next character. Returns `null` for invalid
 * UTF-8. It creates no string, because a string cannot be wiped.
 */
function characterAt(bytes: Uint8Array, at: number): { readonly character: number; readonly next: number } | null {
  const lead = bytes[at] ?? 0
  const length = lengthBy(lead)
  if (length === 1) return { character: lead, next: at + 1 }
  const rest = bytes.subarray(at + 1, at + length)
  if (length === 0 || rest.length < length - 1 || rest.some((byte) => (byte & 0xc0) !== 0x80)) return null
  const character = rest.reduce((sum, byte) => (sum << 6) | (byte & 0x3f), lead & (0xff >> (length + 1)))
  const isShort = character >= (length === 3 ? 0x800 : length === 4 ? 0x10000 : 0x80)
  const isScalar = character <= 0x10ffff && (character < 0xd800 || character > 0xdfff)
  return isShort && isScalar ? { character, next: at + length } : null
}

const byteAt = (bytes: Uint8Array, at: number): { readonly character: number; readonly next: number } => ({
  character: bytes[at] ?? 0,
  next: at + 1,
})

/** Creates an escaper that applies `form` to each character. `unfit` is its result if `form` returns `null`. */
function by(form: Form, unfit: string, readAt: typeof characterAt = characterAt): Escaper {
  return (value, write) => {
    let kept = 0
    for (let at = 0; at < value.length;) {
      const read = readAt(value, at)
      if (read === null) return 'bytes that are not valid UTF-8; keep it as text, for example in base64'
      const written = form(read.character)
      if (written === null) return unfit
      if (written !== undefined) {
        write(value.subarray(kept, at))
        write(encoder.encode(written))
        kept = read.next
      }
      at = read.next
    }
    write(value.subarray(kept))
    return null
  }
}

const QUOTE = 0x22
const APOSTROPHE = 0x27
const BACKSLASH = 0x5c
const BLANK = 0x20
const DELETE = 0x7f
const isControl = (character: number): boolean => character < BLANK || character === DELETE
/** Matches U+0080 to U+009F, U+2028 and U+2029. Some parsers treat some of these characters as line breaks. */
const isBreak = (character: number): boolean =>
  (character > DELETE && character < 0xa0) || character === 0x2028 || character === 0x2029
const quoted: Form = (character) => (character === QUOTE ? '\\"' : character === BACKSLASH ? '\\\\' : undefined)
const unicode = (character: number): string =>
  character > 0xffff ? `\\U${hex(character, 8)}` : `\\u${hex(character, 4)}`

/** Characters that at least one INI parser treats as a comment, a quote or an escape. */
const SPECIAL_IN_INI = new Set(encoder.encode('"\'\\;#'))
const UNRESERVED = new Set(encoder.encode('ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~'))

const IN_QUOTES_ONLY =
  'a character that needs double quotes; add them if the program knows them, or give the format configparser'

const NEVER_IN_INI =
  'a line break or another control character, which INI files cannot have; store the value without it, for example with printf in place of echo'

const bare = /* @__PURE__ */ by(
  (character) => (character > DELETE || SPECIAL_IN_INI.has(character) ? null : undefined),
  IN_QUOTES_ONLY,
)

const oneLine = /* @__PURE__ */ by(
  (character) => (isControl(character) || isBreak(character) ? null : undefined),
  NEVER_IN_INI,
)

const inYaml = /* @__PURE__ */ by(
  (character) => (isControl(character) || character > DELETE ? unicode(character) : quoted(character)),
  '',
)

/** Whether a text in UTF-8 begins or ends with white space. */
function hasBlankEnd(value: Uint8Array): boolean {
  const ends = [0, value.findLastIndex((byte) => (byte & 0xc0) !== 0x80)]
  return ends.some((at) => /\s/.test(String.fromCodePoint(characterAt(value, at)?.character ?? 0)))
}

export const ESCAPES: Readonly<Record<Escape, Escaper>> = {
  /** Escapes a value for a JSON string. */
  json: /* @__PURE__ */ by((character) => (character < BLANK ? unicode(character) : quoted(character)), ''),
  /**
   * Escapes a value for a double-quoted YAML string. It escapes all non-ASCII characters, because YAML versions differ
   * in which of them are line breaks.
   */
  yaml: (value, write) => {
    // Escape a space at either end, because a YAML parser drops the spaces around a line break of the template.
    const from = value[0] === BLANK ? 1 : 0
    const to = value.length > from && value.at(-1) === BLANK ? value.length - 1 : value.length
    if (from > 0) write(encoder.encode(unicode(BLANK)))
    const unfit = inYaml(value.subarray(from, to), write)
    if (to < value.length) write(encoder.encode(unicode(BLANK)))
    return unfit
  },
  /** Writes a value for Python's `configparser`, which has neither quotes nor escapes. */
  configparser: (value, write) =>
    oneLine(value, write) ??
    (hasBlankEnd(value)
      ? 'white space at its start or end, which configparser drops; store the value without it'
      : null),
  /** Writes an unquoted INI value. It accepts only characters that all INI parsers read in the same way. */
  ini: (value, write) => {
    if (value.some(isControl)) return NEVER_IN_INI
    return value[0] === BLANK || value.at(-1) === BLANK ? IN_QUOTES_ONLY : bare(value, write)
  },
  /** Escapes a value for double quotes, for INI parsers that support them. */
  'ini-quoted': /* @__PURE__ */ by(
    (character) => (isControl(character) || isBreak(character) ? null : quoted(character)),
    NEVER_IN_INI,
  ),
  /** Escapes a value for single quotes in a shell. */
  shell: /* @__PURE__ */ by(
    (byte) => (byte === APOSTROPHE ? "'\\''" : byte === 0 ? null : undefined),
    'a zero byte, which no variable of a shell can have; keep it as text, for example in base64',
    byteAt,
  ),
  /** Percent-encodes a value for any part of a URL. The result needs no further escaping in the other formats. */
  url: /* @__PURE__ */ by((byte) => (UNRESERVED.has(byte) ? undefined : `%${hex(byte, 2)}`), '', byteAt),
  /** No escaping. Anyone who can set the value can then add any content to the file. */
  none: (value, write) => {
    write(value)
    return null
  },
}
