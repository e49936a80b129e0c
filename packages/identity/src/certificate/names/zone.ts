import { checkString, isZoneName } from '@leastwise/base'
import { IdentityError } from '../../errors.ts'

declare const zone: unique symbol

/** The name of a zone, which is a part of a cluster that can have its own issuers. {@link parseZone} returns it. */
export type Zone = string & { readonly [zone]: true }

export const isZone = (text: string): text is Zone => isZoneName(text)

/**
 * Validates a string, and returns it as a {@link Zone}.
 *
 * @throws {@link IdentityError} `ZONE_MALFORMED` unless it has 1 to 40 characters of `0-9a-z-`, begins with a letter,
 *   and does not end with a hyphen.
 *
 * @example
 * ```ts
 * import { parseZone } from 'leastwise/identity'
 *
 * assert.equal(parseZone('eu-west'), 'eu-west') // for the `zone` of a grant
 * assert.throws(() => parseZone('EU West'), { code: 'ZONE_MALFORMED' })
 * ```
 */
export function parseZone(text: string): Zone {
  checkString('zone', text)
  if (isZone(text)) return text
  throw new IdentityError(
    'ZONE_MALFORMED',
    'the name of a zone must have 1 to 40 characters of a-z, 0-9 and hyphen, a letter first; choose another name',
  )
}
