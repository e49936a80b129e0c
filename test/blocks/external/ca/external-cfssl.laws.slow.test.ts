import { readFileSync } from 'node:fs'
import * as fc from 'fast-check'
import { type HttpAnswer, IdentityError, parseCfsslUrl } from 'leastwise/identity/parts'
import { describe, expect, it } from 'vitest'
import { decodeCfsslAnswer } from '../../../../blocks/external/src/ca/cfssl-answer.ts'
import { answerOf } from '../support/external-support.ts'

const ANSWERS = JSON.parse(
  readFileSync(new URL('../../../vectors/identity/cfssl/answers.json', import.meta.url), 'utf8'),
) as Readonly<Record<string, { readonly answer: string }>>
const GOOD = answerOf(ANSWERS['sign-ok']!.answer)

/** Returns the serial number, or an `EXTERNAL_CA_` error code. Any other error fails the test. */
function outcome(answer: HttpAnswer): string {
  try {
    return decodeCfsslAnswer(answer).serial
  } catch (error) {
    if (error instanceof IdentityError && error.code.startsWith('EXTERNAL_CA_')) return error.code
    throw error
  }
}

describe('decodeCfsslAnswer', () => {
  it('gives a coded error for random bytes with any status', async () => {
    await fc.assert(
      fc.property(fc.nat(999), fc.uint8Array({ maxLength: 200 }), (status, body) => {
        expect(outcome({ status, body })).toMatch(/^EXTERNAL_CA_/)
      }),
    )
  })

  it('gives a coded error for random JSON', async () => {
    await fc.assert(
      fc.property(fc.json(), (text) => {
        expect(outcome(answerOf(text))).toMatch(/^EXTERNAL_CA_/)
      }),
    )
  })

  it('gives a coded error for a valid answer that is truncated at any byte', () => {
    for (let length = 0; length < GOOD.body.length; length += 1)
      expect(outcome({ status: 200, body: GOOD.body.subarray(0, length) })).toBe('EXTERNAL_CA_ANSWER_MALFORMED')
  })

  it('never decodes a changed certificate to the original one', () => {
    const text = ANSWERS['sign-ok']!.answer
    const from = text.indexOf('-----BEGIN')
    const to = text.lastIndexOf('-----END')
    const sent = decodeCfsslAnswer(GOOD).der
    for (let at = from; at < to; at += 1) {
      for (const bit of [1, 4, 64]) {
        const body = GOOD.body.slice()
        body[at] = (body[at] ?? 0) ^ bit
        let read: Uint8Array | null = null
        try {
          read = decodeCfsslAnswer({ status: 200, body }).der
        } catch (error) {
          expect(error).toMatchObject({ code: 'EXTERNAL_CA_ANSWER_MALFORMED' })
        }
        if (read !== null) expect(Buffer.compare(read, sent)).not.toBe(0)
      }
    }
  })
})

describe('parseCfsslUrl', () => {
  it('returns the text unchanged, or throws EXTERNAL_CA_URL_INVALID', async () => {
    const pieces = fc.constantFrom(
      'https://',
      'http://',
      'ca',
      '.',
      ':',
      '8888',
      '/',
      'sign',
      '@',
      '?',
      '[',
      '::1',
      ']',
      '%',
      ' ',
    )
    await fc.assert(
      fc.property(
        fc.oneof(
          fc.string(),
          fc.array(pieces).map((parts) => parts.join('')),
        ),
        (text) => {
          try {
            expect(parseCfsslUrl(text)).toBe(text)
            expect(text).toMatch(/^https:\/\/[^@?# ]+$/)
          } catch (error) {
            expect(error).toMatchObject({ code: 'EXTERNAL_CA_URL_INVALID' })
          }
        },
      ),
    )
  })
})
