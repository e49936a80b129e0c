import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { codePoint } from '../../../../test/support/code-point.ts'
import {
  createListWriter,
  decodePlainData,
  decodePlainDataListItems,
  encodePlainData,
} from '../../../packages/manager/src/state/log/plain-data.ts'

const utf8 = (text: string): Uint8Array => new TextEncoder().encode(text)
const text = (bytes: Uint8Array): string => new TextDecoder().decode(bytes)
const TAGS = ['$bytes', '$map', '$set', '$big', '$plain'] as const

const leaf = fc.oneof(
  fc.string({ unit: codePoint, maxLength: 12 }),
  fc.boolean(),
  fc.constant(null),
  fc.integer(),
  fc.double({ noDefaultInfinity: true, noNaN: true }).filter((number) => !Object.is(number, -0)),
  fc.bigInt(),
  fc.uint8Array({ maxLength: 40 }).map((bytes) => new Uint8Array(bytes)),
)
/** Names that a careless codec would mistake for its tags, or that JavaScript treats specially. */
const key = fc.oneof(fc.string({ maxLength: 6 }), fc.constantFrom(...TAGS, '__proto__', 'constructor', 'toJSON', '0'))
const { value: plain } = fc.letrec<{ value: unknown }>((tie) => ({
  value: fc.oneof(
    { maxDepth: 4 },
    leaf,
    fc.array(tie('value'), { maxLength: 4 }),
    fc.dictionary(key, tie('value'), { maxKeys: 4, noNullPrototype: true }),
    fc.array(fc.tuple(leaf, tie('value')), { maxLength: 3 }).map((pairs) => new Map(pairs)),
    fc.uniqueArray(leaf, { maxLength: 3 }).map((items) => new Set(items)),
  ),
}))

describe('a journal record', () => {
  it('a record is unchanged after encoding and decoding', async () => {
    await fc.assert(
      fc.property(plain, (value) => {
        expect(decodePlainData(encodePlainData(value))).toEqual(value)
      }),
      { numRuns: 500 },
    )
  })

  it('decoding and re-encoding a record gives the same bytes', async () => {
    await fc.assert(
      fc.property(plain, (value) => {
        const bytes = encodePlainData(value)
        expect(text(encodePlainData(decodePlainData(bytes)))).toBe(text(bytes))
      }),
    )
  })

  it.each([
    ['an object whose only key is a tag', { $bytes: 'AAAA' }],
    ['one with a tag among other keys', { $map: [], other: 1 }],
    ['a tag in a tag', { $plain: { $plain: { $set: [1] } } }],
    ['the name of the prototype', JSON.parse('{"__proto__":{"polluted":true}}') as unknown],
    ['bytes', new Uint8Array([0, 255, 128])],
    ['no bytes', new Uint8Array()],
    ['a view into a larger buffer', new Uint8Array([1, 2, 3, 4]).subarray(1, 3)],
    ['a map with bytes as keys', new Map([[new Uint8Array([7]), { $big: '1' }]])],
    ['an integer of eighty digits', -(10n ** 80n)],
    ['half a surrogate pair', '\ud800'],
    ['a date, and an object that looks like one', [new Date(5), { $plain: '1970-01-01T00:00:00.005Z' }]],
  ])('encoding and decoding preserve %s', (_what, value) => {
    expect(decodePlainData(encodePlainData(value))).toEqual(value)
  })

  it('decoding causes no prototype pollution', () => {
    decodePlainData(utf8('{"__proto__":{"polluted":true}}'))
    expect(({} as Record<string, unknown>)['polluted']).toBeUndefined()
  })

  it('encoding omits undefined properties, as JSON does', () => {
    expect(decodePlainData(encodePlainData({ a: 1, b: undefined }))).toEqual({ a: 1 })
  })

  it.each([
    ['a function', () => 1],
    ['a symbol', Symbol('x')],
    ['undefined', undefined],
    ['an instance of a class', new URL('https://example.org')],
    ['an invalid date', new Date(Number.NaN)],
    ['NaN', Number.NaN],
    ['Infinity', { deep: [Number.POSITIVE_INFINITY] }],
  ])('encoding throws a TypeError for %s', (_what, value) => {
    expect(() => encodePlainData(value)).toThrow(TypeError)
  })
})

describe('a list in a journal', () => {
  it('writing a list item by item gives the same bytes as encoding the whole list, and the list can be read item by item', async () => {
    await fc.assert(
      fc.property(fc.array(plain, { maxLength: 6 }), fc.nat(200), (items, expected) => {
        const list = createListWriter(expected)
        for (const item of items) list.add(item)
        const bytes = list.end()
        expect(text(bytes)).toBe(text(encodePlainData(items)))
        expect([...decodePlainDataListItems(bytes)]).toEqual(items)
      }),
      { numRuns: 300 },
    )
  })

  it('readList refuses every input that decodePlain refuses', async () => {
    const near = fc
      .tuple(fc.array(plain, { maxLength: 3 }), fc.nat(), fc.constantFrom('', ',', '"', '[', ']', '{', '}', ' ', '\\'))
      .map(([items, at, other]) => {
        const whole = text(encodePlainData(items))
        return `${whole.slice(0, at % whole.length)}${other}${whole.slice((at % whole.length) + 1)}`
      })
    await fc.assert(
      fc.property(fc.oneof(near, fc.json(), fc.string()), (json) => {
        const outcome = (read: () => unknown): unknown => {
          try {
            return read()
          } catch (error) {
            return (error as { readonly code: string }).code
          }
        }
        const whole = outcome(() => {
          const value = decodePlainData(utf8(json))
          return Array.isArray(value) ? (value as unknown) : 'JOURNAL_UNREADABLE'
        })
        expect(outcome(() => [...decodePlainDataListItems(utf8(json))])).toEqual(whole)
      }),
      { numRuns: 500 },
    )
  })
})

describe('a damaged journal record', () => {
  /** Returns the value, or the code of the expected error. */
  const readOrCode = (bytes: Uint8Array): unknown => {
    try {
      return decodePlainData(bytes)
    } catch (error) {
      expect(error).toMatchObject({ name: 'ClusterError', code: 'JOURNAL_UNREADABLE' })
      return 'refused'
    }
  }

  it('arbitrary bytes cause no error other than JOURNAL_UNREADABLE', async () => {
    await fc.assert(fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => void readOrCode(bytes)))
  })

  it('arbitrary JSON causes no error other than JOURNAL_UNREADABLE', async () => {
    const tagged = fc.oneof(
      fc.jsonValue(),
      fc.tuple(fc.constantFrom(...TAGS), fc.jsonValue()).map(([tag, item]) => ({ [tag]: item })),
    )
    await fc.assert(fc.property(tagged, (json) => void readOrCode(utf8(JSON.stringify(json)))))
  })

  it('refuses a record that is truncated at any byte', () => {
    const whole = encodePlainData([{ part: 'secrets', value: new Uint8Array(20), at: 5n, seen: new Set(['a']) }])
    for (let length = 0; length < whole.length; length += 1)
      expect(readOrCode(whole.subarray(0, length)), `cut at ${length}`).toBe('refused')
  })

  it.each([
    '{"$bytes":1}',
    '{"$bytes":"no base64!"}',
    '{"$bytes":"AAB"}',
    '{"$bytes":"AAB="}',
    '{"$big":"1.5"}',
    '{"$big":""}',
    '{"$big":"007"}',
    '{"$big":"-0"}',
    '{"$map":[[1]]}',
    '{"$map":[[1,2,3]]}',
    '{"$map":{}}',
    '{"$map":[[1,2],[1,3]]}',
    '{"$set":1}',
    '{"$set":["a","a"]}',
    '{"$plain":[]}',
    '{"$plain":null}',
    '{"$plain":{"ordinary":1}}',
    '{"$map":[],"other":1}',
    '1e999',
    '{"a":1,"a":2}',
    ' 1',
    '',
  ])('refuses the JSON text %s, which the encoder never writes', (json) => {
    expect(() => decodePlainData(utf8(json))).toThrowCode('JOURNAL_UNREADABLE')
  })

  it('stores the items of an array in a Map or a Set, and ignores its toJSON', () => {
    const items = Object.assign([1], { toJSON: () => 'other' })
    const stored = decodePlainData(encodePlainData([new Map([['a', items]]), new Set([items])]))
    expect(stored).toEqual([new Map([['a', [1]]]), new Set([[1]])])
  })

  it('overflows no stack with a record that is nested 200,000 levels deep', () => {
    const nested = (inside: string) => utf8('['.repeat(200_000) + inside + ']'.repeat(200_000))
    // Plain JSON needs no recursion.
    expect(Array.isArray(decodePlainData(nested('')))).toBe(true)
    expect(() => decodePlainData(nested('{"$big":"1"}'))).toThrowCode('JOURNAL_UNREADABLE')
  })

  it('the error does not quote the content of the record', () => {
    const mark = 'MARKED-VALUE-IN-THE-JOURNAL'
    for (const json of [`"${mark}`, `{"$bytes":["${mark}"]}`, `{"$big":"${mark}"}`]) {
      let said = ''
      try {
        decodePlainData(utf8(json))
      } catch (error) {
        said = `${String(error)}${error instanceof Error ? String(error.cause) : ''}`
      }
      expect(said).toContain('journal record')
      expect(said).not.toContain('MARKED')
    }
  })
})
