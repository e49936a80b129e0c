import { checkShape, checkString, encodeRandomId, ID_RANDOM_BYTES, type RandomSource } from '@leastwise/base'
import { draw } from './draw.ts'
import { TokenError } from './errors.ts'

// Specification: ids
// - form: 25 characters `0-9a-z`. They come from 17 random bytes whose top bit is set: in base 36 these have 27 digits,
//   of which the first and the last are left out. The id above has the bytes `00 01 … 10`. A cluster id may have
//   `FIPS.` before it; it is read and never made. Ids are public.

const SHAPE = /^[0-9a-z]{25}$/

declare const id: unique symbol

/**
 * A random id of a token, a node, a cluster or a secret. It has 25 characters from `0-9` and `a-z`. Ids are not secret,
 * and are never reused.
 */
export type Id = string & { readonly [id]: true }

/**
 * Creates a new id from 17 random bytes. It has about 129 bits, so no check for duplicates is needed.
 *
 * @example
 * ```ts
 * import { createId } from 'leastwise/tokens'
 * import { systemRandom } from 'leastwise/tokens/node'
 *
 * const nodeId = createId(systemRandom) // for `ca.sign`
 * assert.match(nodeId, /^[0-9a-z]{25}$/)
 * ```
 */
export function createId(random: RandomSource): Id {
  checkShape('random', random, 'bytes', 'systemRandom or webRandom')
  return encodeRandomId(draw(random, ID_RANDOM_BYTES)) as Id
}

/**
 * Validates a string, and returns it as an {@link Id}.
 *
 * @throws {@link TokenError} `ID_MALFORMED` when it is not 25 characters of `0-9 a-z`.
 */
export function parseId(text: string): Id {
  if (SHAPE.test(text)) {
    // `SHAPE.test` converts its argument to a string, so it also matches an array or a buffer that holds an id.
    checkString('id', text)
    return text as Id
  }
  throw new TokenError(
    'ID_MALFORMED',
    'the id does not have 25 characters of 0-9 and a-z; copy the whole id as it was printed. For a token, give the id that was created with it, and not its text',
  )
}
