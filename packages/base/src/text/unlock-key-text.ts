import { decodeUnpaddedBase64, encodeUnpaddedBase64 } from '../encoding/base64.ts'
import type { ErrorClass } from '../errors/coded-errors.ts'

// Docker Swarm's form: the prefix, then RFC 4648 section 4 base64 without padding, 43 letters for 32 bytes.
const PREFIX = 'SWMKEY-1-'
const KEY_CHARS = 43
const OTHER_VERSION = /^SWMKEY-(?!1-)\d{1,4}-/

/** Returns the text `SWMKEY-1-…` for the 32 bytes of an unlock key. */
export const encodeUnlockKey = (bytes: Uint8Array): string => PREFIX + encodeUnpaddedBase64(bytes)

/** Returns the 32 bytes of the text `SWMKEY-1-…`. The caller wipes them after use. */
export function decodeUnlockKey(
  text: string,
  Refusal: ErrorClass<'UNLOCK_KEY_MALFORMED' | 'UNLOCK_KEY_UNSUPPORTED_VERSION'>,
): Uint8Array {
  const malformed = (why: string, more = ''): Error =>
    new Refusal(
      'UNLOCK_KEY_MALFORMED',
      `the unlock key is malformed: ${why}; copy the whole key as it was printed${more}; a file with it must be UTF-8`,
    )
  if (OTHER_VERSION.test(text))
    throw new Refusal(
      'UNLOCK_KEY_UNSUPPORTED_VERSION',
      'the unlock key has a version other than 1; use the release that made it',
    )
  if (text === '') throw malformed('it is empty')
  // The advice to get a first key would invite the user to overwrite a good one.
  if (text.includes('\0')) throw malformed('it has a zero byte')
  if (!text.startsWith(PREFIX))
    throw malformed(`it does not start with ${PREFIX}`, ', or get a first key from generateUnlockKey()')
  const expected = PREFIX.length + KEY_CHARS
  // The search for a key in a text ends at white space.
  const cause = text.length < expected ? ', so it was cut off, or has a space or a line break inside' : ''
  if (text.length !== expected) throw malformed(`it does not have ${expected} characters${cause}`)
  const bytes = decodeUnpaddedBase64(text.slice(PREFIX.length))
  if (bytes === null) throw malformed('it is not canonical base64')
  return bytes
}
