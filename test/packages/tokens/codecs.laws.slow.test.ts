import { parseJoinToken } from '@leastwise/tokens/join-token.ts'
import { parseUnlockKey } from '@leastwise/tokens/unlock-key.ts'
import * as fc from 'fast-check'
import { createId, formatUnlockKey, TokenError, TokenSecret, UnlockKey } from 'leastwise/tokens'
import { describe, expect, it } from 'vitest'
import { parseId } from '../../../packages/tokens/src/id.ts'
import { codePoint } from '../../support/code-point.ts'
import { formatJoinToken } from './format-join-token.ts'
import { engineVectors, joinTokenVectors, toHex } from './vectors.ts'

const bytes = (length: number) => fc.uint8Array({ minLength: length, maxLength: length })
const oneOf = (letters: string) => fc.nat(letters.length - 1).map((at) => letters.charAt(at))
const digits = (length: number) =>
  fc.string({ unit: oneOf('0123456789abcdefghijklmnopqrstuvwxyz'), minLength: length, maxLength: length })

/** Returns the parsed value as text, or `null` if it is refused with one of the codes. Rethrows any other error. */
function attempt(codes: readonly string[], parse: () => string): string | null {
  try {
    return parse()
  } catch (error) {
    if (error instanceof TokenError && codes.includes(error.code)) return null
    throw error
  }
}
const readToken = (text: string) =>
  attempt(['TOKEN_MALFORMED', 'TOKEN_UNSUPPORTED_VERSION'], () => parseJoinToken(text).token)
const readKey = (text: string) =>
  attempt(['UNLOCK_KEY_MALFORMED', 'UNLOCK_KEY_UNSUPPORTED_VERSION'], () => formatUnlockKey(parseUnlockKey(text)))
const readId = (text: string) => attempt(['ID_MALFORMED'], () => parseId(text))

const tokenLike = fc.oneof(
  fc.string({ unit: codePoint, maxLength: 200 }),
  fc
    .tuple(fc.constantFrom('1', '2-0', '2-1', '2-2', '3', '', '0'), digits(50), digits(25))
    .map(([head, digest, secret]) => `SWMTKN-${head}-${digest}-${secret}`),
  fc.tuple(digits(50), digits(24)).map(([digest, secret]) => `SWMTKN-1-0${digest.slice(1)}-0${secret}`),
)
const mangled = (text: string) =>
  fc
    .tuple(fc.nat(text.length), fc.nat(3), fc.string({ unit: codePoint, maxLength: 3 }))
    .map(([at, cut, put]) => text.slice(0, at) + put + text.slice(at + cut))

describe('join tokens', () => {
  it('are unchanged after formatting and parsing', async () => {
    await fc.assert(
      fc.property(bytes(32), bytes(16), (trustDigest, secret) => {
        const text = formatJoinToken({ trustDigest, secret: new TokenSecret(secret) })
        const parsed = parseJoinToken(text)
        expect([parsed.token, toHex(parsed.trustDigest), parsed.secret.expose(toHex)]).toEqual([
          text,
          toHex(trustDigest),
          toHex(secret),
        ])
      }),
    )
  })

  it('are accepted only in their canonical form, and any other text is refused with a code', async () => {
    const inputs = fc.oneof(
      tokenLike,
      mangled(engineVectors[0]!.tokens[0]!.text),
      mangled(joinTokenVectors.at(-1)!.text),
    )
    await fc.assert(
      fc.property(inputs, (text) => [text, null].includes(readToken(text))),
      { numRuns: 2000 },
    )
  })

  it('two different texts never have the same parts', () => {
    const parts = (text: string) => {
      const { version, fips, trustDigest, secret } = parseJoinToken(text)
      return JSON.stringify([version, fips, toHex(trustDigest), secret.expose(toHex)])
    }
    const texts = [...joinTokenVectors, ...engineVectors.flatMap(({ tokens }) => tokens)].map(({ text }) => text)
    expect(new Set(texts.map(parts)).size).toBe(new Set(texts).size)
  })
})

describe('unlock keys', () => {
  it('are unchanged after formatting and parsing', async () => {
    await fc.assert(
      fc.property(bytes(32), (key) => parseUnlockKey(formatUnlockKey(new UnlockKey(key))).expose(toHex) === toHex(key)),
    )
  })

  it('are accepted only in their canonical form, and any other text is refused with a code', async () => {
    const letters = fc.string({ unit: oneOf('ABCDwxyz0189+/=-_ \n'), maxLength: 50 })
    const inputs = fc.oneof(
      fc.string({ unit: codePoint, maxLength: 100 }),
      letters.map((text) => `SWMKEY-1-${text}`),
      mangled('SWMKEY-1-AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8'),
    )
    await fc.assert(
      fc.property(inputs, (text) => [text, null].includes(readKey(text))),
      { numRuns: 2000 },
    )
  })
})

describe('ids', () => {
  it('are accepted by parseId if createId has made them', async () => {
    await fc.assert(
      fc.property(bytes(17), (random) => {
        const id = createId({ bytes: () => Uint8Array.from(random) })
        return parseId(id) === id
      }),
    )
  })

  it('are accepted unchanged or refused with a code, for any text', async () => {
    const inputs = fc.oneof(fc.string({ unit: codePoint, maxLength: 40 }), mangled('hvy0lj3x0b883f8e30fyp2172'))
    await fc.assert(
      fc.property(inputs, (text) => [text, null].includes(readId(text))),
      { numRuns: 2000 },
    )
  })
})
