import { describe, expect, it } from 'vitest'
import { MAX_OWNER_ID, MAX_TARGET_BYTES } from '../../../packages/secrets/src/reference.ts'
import vectors from '../../../test/vectors/secrets/references.json' with { type: 'json' }
import { MAX_REFERENCE_LENGTH, parseReference } from '../../packages/contract/src/secrets/parse-reference.ts'
import { parseService } from '../../packages/contract/src/secrets/parse-service.ts'
import { formatReference } from './format-reference.ts'

describe('parseReference', () => {
  it.each(vectors.accepted)('reads $text', ({ text, canonical, ...fields }) => {
    expect(parseReference(text)).toEqual(fields)
    expect(formatReference(parseReference(text))).toBe(canonical)
  })

  it.each(vectors.refused)('refuses $text', ({ text, code }) => {
    expect(() => parseReference(text)).toThrowCode(code)
  })

  it('accepts the large version numbers that follow a restore, but no unsafe integer', () => {
    const reference = parseReference('source=a,version=1793000000000')
    expect([reference.version, parseReference(formatReference(reference))]).toEqual([1_793_000_000_000, reference])
    expect(() => parseReference('source=a,version=9007199254740993')).toThrowCode('REFERENCE_INVALID')
  })

  it('counts the target in bytes', () => {
    const target = 'é'.repeat(Math.floor(MAX_TARGET_BYTES / 2))
    expect(parseReference(`source=a,target=${target}x`).target).toBe(`${target}x`)
    expect(() => parseReference(`source=a,target=${target}xx`)).toThrowCode('REFERENCE_INVALID')
  })

  it('refuses half a surrogate pair', () => {
    expect(() => parseReference('source=a,target=\ud800')).toThrowCode('REFERENCE_INVALID')
  })

  it('refuses a text that is too long', () => {
    expect(() => parseReference(`source=a,target=${'x'.repeat(MAX_REFERENCE_LENGTH)}`)).toThrowCode('REFERENCE_INVALID')
  })

  it('refuses a reference for its length before it is parsed', () => {
    expect(() => parseReference('x'.repeat(MAX_REFERENCE_LENGTH))).toThrow('takes source')
    expect(() => parseReference('x'.repeat(MAX_REFERENCE_LENGTH + 1))).toThrow('shorten it')
  })

  it('takes the highest user id, and no higher one', () => {
    expect(parseReference(`source=a,uid=${MAX_OWNER_ID}`).uid).toBe(MAX_OWNER_ID)
    expect(() => parseReference(`source=a,uid=${MAX_OWNER_ID + 1}`)).toThrowCode('REFERENCE_INVALID')
  })
})

it.each([parseReference, parseService])('%o gives a TypeError for anything but a string', (parse) => {
  for (const value of [undefined, null, 1, {}, ['db'], Buffer.from('db')])
    expect(() => parse(value as never)).toThrow(TypeError)
})
