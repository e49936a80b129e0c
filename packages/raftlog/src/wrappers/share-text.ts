// The text of a share: `LWSHARE-1-<k>of<n>-<index>-<set id>-<value>-<check>`. The last three fields are in base 36.

import { checkString, decodeBase36, encodeBase36 } from '@leastwise/base'
import { RaftLogError } from '../errors.ts'
import { UNLOCK_KEY_BYTES } from '../keys/key-wrapper.ts'
import { labelledHash } from './labelled-hash.ts'
import type { Point } from './shamir.ts'

/** Each share needs its own non-zero element of GF(2^8). */
export const MAX_SHARES = 255

/** The fields of a share that are not secret. Any `k` of the `n` shares with one `setId` recover the key. */
export interface ShareLabel {
  readonly setId: string
  readonly k: number
  readonly n: number
  /** From 1 to `n`. */
  readonly index: number
}

export interface Share {
  readonly label: ShareLabel
  readonly point: Point
}

/** With this length, forging other shares for a given id is infeasible. */
export const SET_ID_BYTES = 16

const PREFIX = 'LWSHARE'
const VERSION = '1'
// The number of digits in base 36 is ceil(bits / log2(36)). The three fields have 128, 256 and 40 bits.
const SET_ID_DIGITS = 25
const VALUE_DIGITS = 50
const CHECK_DIGITS = 8
// The checksum misses one typing error in 10^12. It cannot detect a forged share; the set id detects that.
const CHECK_BYTES = 5
const CHECK_LABEL = 'leastwise unlock share check v1'
// The longest share of this version has 110 characters. A later version is unlikely to need ten times as many.
const MAX_CHARS = 1024

const VERSIONED = /^LWSHARE-(\d{1,4})-/
const SHAPE = new RegExp(
  `^${PREFIX}-${VERSION}-([1-9]\\d{0,2})of([1-9]\\d{0,2})-([1-9]\\d{0,2})-([0-9a-z]{${SET_ID_DIGITS}})` +
    `-([0-9a-z]{${VALUE_DIGITS}})-([0-9a-z]{${CHECK_DIGITS}})$`,
)

export const formatSetId = (bytes: Uint8Array): string => encodeBase36(bytes, SET_ID_DIGITS)

const checkOf = (body: string): string =>
  encodeBase36(labelledHash(CHECK_LABEL, [new TextEncoder().encode(body)], CHECK_BYTES), CHECK_DIGITS)

// Specification: share of an unlock key
//   part | digits | is
// - value | 50 | 32 bytes. Each byte of the key is the value at 0 of a polynomial of degree k - 1 over GF(2^8), with
//   x^8 + x^4 + x^3 + x + 1. The other coefficients are random. The share has the values at its index
// - set id | 25 | H(`leastwise unlock share set v1`, k(1) ‖ n(1), values of the shares 1 to k), cut to 16 bytes. It
//   would confirm a guess of the key: split only random keys
// - check | 8 | H(`leastwise unlock share check v1`, the text before its hyphen), cut to 5 bytes. It finds typing
//   errors, not forgeries
export function formatShare({ label, point }: Share): string {
  const head = `${PREFIX}-${VERSION}-${label.k}of${label.n}-${label.index}-${label.setId}`
  const body = `${head}-${encodeBase36(point.y, VALUE_DIGITS)}`
  return `${body}-${checkOf(body)}`
}

/** `nth` is the position of the share in the caller's list, counted from 1. Errors name it. */
export function parseShare(given: string, nth: number): Share {
  checkString('a share', given)
  // An editor adds a line end or a byte order mark.
  const text = given.trim()
  const blame = { shares: [nth] }
  const malformed = (what: string): RaftLogError =>
    new RaftLogError('SHARE_MALFORMED', `share ${nth} ${what}; copy the whole share as it was printed`, blame)
  if (text.length > MAX_CHARS) throw malformed('is too long')
  const version = VERSIONED.exec(text)?.[1]
  if (version !== undefined && version !== VERSION)
    throw new RaftLogError('SHARE_UNSUPPORTED_VERSION', `share ${nth} is not of version 1; use a later release`, blame)
  const parts = SHAPE.exec(text)
  if (parts === null) throw malformed('has missing or malformed fields')
  const [, k = '', n = '', index = '', setId = '', value = '', check = ''] = parts
  if (check !== checkOf(text.slice(0, -CHECK_DIGITS - 1)))
    throw new RaftLogError('SHARE_DAMAGED', `share ${nth} has a wrong character; compare it with its original`, blame)
  const label: ShareLabel = { setId, k: Number(k), n: Number(n), index: Number(index) }
  if (label.k < 2 || label.k > label.n || label.n > MAX_SHARES || label.index > label.n)
    throw malformed('has numbers that do not fit together')
  const y = decodeBase36(value, UNLOCK_KEY_BYTES)
  if (y === null || decodeBase36(setId, SET_ID_BYTES) === null) throw malformed('holds a value that is too large')
  return { label, point: { x: label.index, y } }
}
