import { decodeBase36, encodeBase36 } from '../encoding/base36.ts'
import type { ErrorClass } from '../errors/coded-errors.ts'

// Docker Swarm's grammar, digits being 0-9 a-z:
//   SWMTKN-1-<50 digits: trust digest>-<25 digits: secret>
//   SWMTKN-2-<0 or 1: FIPS>-<50 digits>-<25 digits>
// 36^49 < 2^256 <= 36^50 and 36^24 < 2^128 <= 36^25, hence the widths.
const DIGEST_DIGITS = 50
const SECRET_DIGITS = 25
const DIGEST_BYTES = 32
const SECRET_BYTES = 16
const SHAPE = /^SWMTKN-(?:1|2-([01]))-([0-9a-z]{50})-([0-9a-z]{25})$/
const OTHER_VERSION = /^SWMTKN-(?![12]-)[1-9][0-9]{0,3}-/

/** The length of the longest join token, which has version 2. Version 1 is two characters shorter. */
export const MAX_JOIN_TOKEN_CHARS = 87

/** The fields of the text `SWMTKN-…`. */
export interface JoinTokenFields {
  readonly version: 1 | 2
  readonly fips: boolean
  readonly trustDigest: Uint8Array
  readonly secret: Uint8Array
}

/** Returns the text of a join token. */
export function encodeJoinToken({ version, fips, trustDigest, secret }: JoinTokenFields): string {
  const head = version === 1 ? '1' : `2-${fips ? '1' : '0'}`
  return `SWMTKN-${head}-${encodeBase36(trustDigest, DIGEST_DIGITS)}-${encodeBase36(secret, SECRET_DIGITS)}`
}

/** Returns the fields of a join token. The caller wipes the secret after use. */
export function decodeJoinToken(
  text: string,
  Refusal: ErrorClass<'TOKEN_MALFORMED' | 'TOKEN_UNSUPPORTED_VERSION'>,
): JoinTokenFields {
  const malformed = (why: string): Error =>
    new Refusal(
      'TOKEN_MALFORMED',
      `the join token is malformed: ${why}; copy the whole token as it was printed; a file with it must be UTF-8`,
    )
  if (OTHER_VERSION.test(text))
    throw new Refusal('TOKEN_UNSUPPORTED_VERSION', 'the join token has a version other than 1 and 2; update this node')
  const [, fips, digestDigits, secretDigits] = SHAPE.exec(text) ?? []
  if (digestDigits === undefined || secretDigits === undefined) throw malformed(describeFault(text))
  const trustDigest = decodeBase36(digestDigits, DIGEST_BYTES)
  if (trustDigest === null) throw malformed('its digest is larger than 256 bits')
  const secret = decodeBase36(secretDigits, SECRET_BYTES)
  if (secret === null) throw malformed('its secret is larger than 128 bits')
  return { version: fips === undefined ? 1 : 2, fips: fips === '1', trustDigest, secret }
}

/** Explains why a text is not a token. The explanation repeats no part of the text. */
function describeFault(text: string): string {
  if (text === '') return 'it is empty'
  if (text.length > MAX_JOIN_TOKEN_CHARS) return `it has more than ${MAX_JOIN_TOKEN_CHARS} characters`
  if (text.trim() !== text) return 'there is white space around it'
  if (!text.startsWith('SWMTKN-')) return 'it does not start with SWMTKN-'
  const whole = text.startsWith('SWMTKN-2-') ? MAX_JOIN_TOKEN_CHARS : MAX_JOIN_TOKEN_CHARS - 2
  // The search for a token in a text ends at white space.
  const cause = text.length < whole ? ', so it was cut off, or has a space or a line break inside' : ''
  if (text.length !== whole) return `it has ${text.length} characters instead of ${whole}${cause}`
  return 'its parts are not separated by hyphens or hold characters other than 0-9 and a-z'
}
