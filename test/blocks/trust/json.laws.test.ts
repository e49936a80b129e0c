import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { canonicalJson } from '../../../blocks/trust/src/json/canonical-json.ts'
import type { Json } from '../../../blocks/trust/src/json/json.ts'
import { readObject } from '../../../blocks/trust/src/json/read-json.ts'
import { codePoint } from '../../support/code-point.ts'
import { plainOf } from './plain.ts'

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
const text = (data: Uint8Array | null): string | null => (data === null ? null : new TextDecoder().decode(data))

const words = fc.string({ unit: codePoint, maxLength: 12 })
const value = fc.letrec<{ value: unknown }>((tie) => ({
  value: fc.oneof(
    { depthSize: 'small' },
    fc.constantFrom(null, true, false, 0, -1, Number.MAX_SAFE_INTEGER, Number.MIN_SAFE_INTEGER),
    fc.maxSafeInteger().filter((number) => !Object.is(number, -0)),
    words,
    fc.array(tie('value'), { maxLength: 4 }),
    fc.dictionary(words, tie('value'), { maxKeys: 4, noNullPrototype: true }),
  ),
})).value

describe('strict JSON', () => {
  it('is read as any reader does, spaces and escapes included', async () => {
    await fc.assert(
      fc.property(value, fc.constantFrom(0, 1, '\t'), (signed, indent) => {
        const read = readObject(bytes(JSON.stringify({ signed }, null, indent)))
        expect(plainOf(read.members.get('signed')!)).toEqual(signed)
      }),
    )
  })

  it('has one canonical form, however it was written', async () => {
    await fc.assert(
      fc.property(value, (signed) => {
        const compact = readObject(bytes(JSON.stringify({ signed })))
        const wide = readObject(bytes(JSON.stringify({ before: [], signed }, null, 2)))
        const canonical = compact.bytesOf('signed')
        expect(wide.bytesOf('signed')).toEqual(canonical)
        expect(canonicalJson(compact.members.get('signed') as Json)).toEqual(canonical)
      }),
    )
  })

  it('refuses whatever else with a code', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 40 }), (garbage) => {
        expect(() => readObject(garbage)).toThrowCode('METADATA_MALFORMED')
      }),
    )
    const whole = bytes('{"a":[1,{"b":"c\\u0041"}],"d":null}')
    for (let end = 0; end < whole.length; end += 1)
      expect(() => readObject(whole.subarray(0, end))).toThrowCode('METADATA_MALFORMED')
  })

  it.each([
    ['a member that stands twice', '{"a":1,"a":1}'],
    ['a member that stands twice, once escaped', '{"a":1,"\\u0061":1}'],
    ['an integer that is not exact', '{"a":9007199254740993}'],
    ['a fraction', '{"a":1.0}'],
    ['an exponent', '{"a":1e3}'],
    ['a zero before a number', '{"a":01}'],
    ['a negative zero', '{"a":-0}'],
    ['half a character', '{"a":"\\ud800"}'],
    ['a control character', '{"a":"\n"}'],
    ['a comma at the end', '{"a":1,}'],
    ['a comma at the end of a list', '{"a":[1,]}'],
    ['something behind the object', '{}{}'],
    ['one character behind the object', '{}}'],
    ['a list', '[]'],
    ['a mark of the byte order', '\ufeff{}'],
    ['an unknown word', '{"a":nul}'],
    ['a space that JSON does not know', '{\u00a0}'],
    ['deep nesting', `{"a":${'['.repeat(100_000)}`],
  ])('refuses %s', (_, wrong) => {
    expect(() => readObject(bytes(wrong))).toThrowCode('METADATA_MALFORMED')
  })

  it('has at most 32 levels', () => {
    const withLevels = (count: number) => bytes(`{"a":${'['.repeat(count - 1)}${']'.repeat(count - 1)}}`)
    expect(readObject(withLevels(32)).members.size).toBe(1)
    expect(() => readObject(withLevels(33))).toThrow('nested too deep')
  })

  it('takes the name of a prototype for a name', () => {
    const { members } = readObject(bytes('{"__proto__":{"admin":true},"constructor":1}'))
    expect([...members.keys()]).toEqual(['__proto__', 'constructor'])
    expect(({} as { admin?: boolean }).admin).toBeUndefined()
  })

  it('orders members by their bytes, also beyond the first 65,536 characters', () => {
    const read = readObject(bytes('{"signed":{"\u{1f600}":1,"\uffee":2,"b":3,"a\\n":4}}'))
    expect(text(read.bytesOf('signed'))).toBe('{"a\n":4,"b":3,"\uffee":2,"\u{1f600}":1}')
  })
})
