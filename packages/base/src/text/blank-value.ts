import { decodeText } from './typed-text.ts'

/** The bytes of white space and of byte order marks, in UTF-8 and UTF-16. */
const BLANK_BYTES = [0, 9, 10, 11, 12, 13, 0x20, 0x80, 0x8b, 0xa0, 0xbb, 0xbf, 0xc2, 0xe2, 0xe3, 0xef, 0xfe, 0xff]

/**
 * Whether a value has only white space, as the output of `echo "$UNSET"` has. An empty value is not blank. Other values
 * are not decoded, because nobody can wipe a string.
 */
export const isBlankValue = (value: string | Uint8Array): boolean =>
  value.length > 0 &&
  (typeof value === 'string' || value.every((byte) => BLANK_BYTES.includes(byte))) &&
  /^[\s\u200b]*$/.test(typeof value === 'string' ? value : decodeText(value))

/** The start of each warning about a blank value. */
export const BLANK_VALUE_TEXT = 'the value is blank'

export const describeBlankValue = (name?: string): string =>
  `${BLANK_VALUE_TEXT}${name === undefined ? '' : ` for ${name}`}: it has only spaces or line breaks; check whether a variable is not set`
