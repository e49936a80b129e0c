import type { Reference } from '@leastwise/secrets/reference.ts'
import * as fc from 'fast-check'
import { SecretsError } from 'leastwise/secrets'
import { expect, it } from 'vitest'
import { MAX_OWNER_ID } from '../../../packages/secrets/src/reference.ts'
import { parseSecretName } from '../../../packages/secrets/src/secret-name.ts'
import { codePoint } from '../../../test/support/code-point.ts'
import vectors from '../../../test/vectors/secrets/references.json' with { type: 'json' }
import { parseReference } from '../../packages/contract/src/secrets/parse-reference.ts'
import { formatReference } from './format-reference.ts'

const owner = fc.option(fc.integer({ min: 0, max: MAX_OWNER_ID }), { nil: null })
const reference: fc.Arbitrary<Reference> = fc.record({
  source: fc.stringMatching(/^[a-z0-9]([a-z0-9._-]{0,20}[a-z0-9])?$/).map(parseSecretName),
  target: fc.stringMatching(/^[\w .=-]{1,60}$/).filter((text) => text !== '.' && text !== '..'),
  uid: owner,
  gid: owner,
  mode: fc.integer({ min: 0, max: 0o777 }),
})

/** Returns the parsed reference, or `null` for a `SecretsError`. Any other error fails the test. */
function parsed(text: string): Reference | null {
  try {
    return parseReference(text)
  } catch (error) {
    if (!(error instanceof SecretsError)) throw error
    return null
  }
}

it('a formatted reference parses to the same value', async () => {
  await fc.assert(
    fc.property(reference, (one) => {
      expect(parseReference(formatReference(one))).toEqual(one)
    }),
  )
})

it('parseReference gives a coded error, or a value with one canonical form, for any text', async () => {
  const near = fc
    .array(
      fc.tuple(
        fc.constantFrom('source', 'src', 'target', 'uid', 'gid', 'mode', ''),
        fc.constantFrom('=', '==', ''),
        fc.oneof(fc.constantFrom('a', '0', '0400', '777', '1000', '..'), fc.string({ maxLength: 6 })),
      ),
    )
    .map((parts) => parts.map((part) => part.join('')).join(','))
  await fc.assert(
    fc.property(fc.oneof(fc.string({ unit: codePoint }), near), (text) => {
      const one = parsed(text)
      if (one !== null) expect(parsed(formatReference(one))).toEqual(one)
    }),
    { numRuns: 1000 },
  )
})

it('a truncated or bit-flipped reference is refused, or parses to a value with a canonical form', () => {
  const whole = vectors.accepted.map(({ canonical }) => canonical)
  for (const text of whole) {
    const bytes = new TextEncoder().encode(text)
    const damaged = [...bytes.keys()].flatMap((at) => [
      bytes.slice(0, at),
      ...Array.from({ length: 8 }, (_, bit) => bytes.with(at, (bytes[at] ?? 0) ^ (1 << bit))),
    ])
    for (const one of damaged) {
      const value = parsed(new TextDecoder().decode(one))
      if (value !== null) expect(parsed(formatReference(value))).toEqual(value)
    }
  }
})
