import { describe, expect, it } from 'vitest'
import { MAX_REFERENCE_LENGTH, MAX_TARGET_BYTES, parseReference } from '../../../packages/secrets/src/reference.ts'
import vectors from '../../vectors/secrets/references.json' with { type: 'json' }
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
})
