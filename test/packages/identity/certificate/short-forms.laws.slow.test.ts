import { isDeepStrictEqual } from 'node:util'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import {
  enterExtension,
  enterShortExtension,
  enterValue,
  readExtensions,
} from '../../../../packages/identity/src/certificate/extensions-layout.ts'
import {
  readName,
  skipAttribute,
  skipName,
  skipShortAttribute,
} from '../../../../packages/identity/src/certificate/names/name.ts'
import { type DerReader, openDer } from '../../../../packages/identity/src/der/reader.ts'
import {
  IA5_STRING,
  OBJECT_IDENTIFIER,
  OCTET_STRING,
  PRINTABLE_STRING,
  SEQUENCE,
  SET,
  UTF8_STRING,
} from '../../../../packages/identity/src/der/tags.ts'
import {
  encodeElement,
  encodeOctets,
  encodeOid,
  encodeSequence,
  TRUE,
} from '../../../../packages/identity/src/der/writer.ts'
import { codePoint } from '../../../support/code-point.ts'
import { codeOf } from '../support/forge.ts'

// The fast paths match the usual encodings in one step. For any input, they must agree with the general parser.

const refusal = { code: 'CERTIFICATE_MALFORMED', document: 'sample' } as const
type Bytes = Uint8Array<ArrayBuffer>

/** Returns the result of a read function and the reader's position after it, or only the error code. */
const outcome = (bytes: Bytes, end: number, read: (reader: DerReader) => unknown): readonly unknown[] => {
  const reader = openDer(bytes, refusal)
  reader.end = end
  let value: unknown = null
  const code = codeOf(() => {
    value = read(reader)
  })
  return code === 'ok' ? [code, value, reader.at, reader.end] : [code]
}

/** Checks that the fast path agrees with the general parser, or consumes nothing. Returns whether it was taken. */
function agree(
  bytes: Bytes,
  end: number,
  short: (reader: DerReader) => number,
  long: (r: DerReader) => number,
): boolean {
  const quick = outcome(bytes, end, short)
  const isTaken = quick[1] !== -1
  const wanted = isTaken ? outcome(bytes, end, long) : ['ok', -1, 0, end]
  // `expect` takes ten times as long as both readers.
  if (!isDeepStrictEqual(quick, wanted)) expect(quick).toEqual(wanted)
  return isTaken
}

const agreeOnAttribute = (bytes: Bytes, end = bytes.length): boolean =>
  agree(bytes, end, skipShortAttribute, skipAttribute)

const agreeOnExtension = (bytes: Bytes, end = bytes.length): boolean =>
  agree(bytes, end, enterShortExtension, (reader) => {
    const type = enterExtension(reader)
    const critical = enterValue(reader)
    if (typeof type === 'string') throw new Error('the short way took a type that is none of the standard')
    return critical ? type | 0x80 : type
  })

const utf8 = new TextEncoder()
const attribute = (type: string, tag: number, text: string): Bytes =>
  encodeElement(SET, encodeSequence(encodeOid(type), encodeElement(tag, utf8.encode(text))))
const extension = (type: string, critical: boolean, value: Uint8Array): Bytes =>
  encodeSequence(encodeOid(type), ...(critical ? [TRUE] : []), encodeOctets(value))

/** Returns whether the byte is significant: a byte of the header or shortly after it, or one of the last two. */
const isTelling = (at: number, length: number): boolean => at < 20 || at >= length - 2

/** Yields variants in which a significant byte is changed, removed or inserted, or in which the input ends there. */
function* variants(usual: Bytes): Generator<readonly [Bytes, number]> {
  for (let at = 0; at < usual.length; at += 1) {
    if (!isTelling(at, usual.length)) continue
    for (let byte = 0; byte < 256; byte += 1) {
      const changed = Uint8Array.from(usual)
      changed[at] = byte
      yield [changed, changed.length]
    }
    yield [Uint8Array.of(...usual.subarray(0, at), ...usual.subarray(at + 1)), usual.length - 1]
    yield [Uint8Array.of(...usual.subarray(0, at), 0, ...usual.subarray(at)), usual.length + 1]
    yield [usual, at]
    yield [usual.slice(0, at), at]
  }
}

const followed = (bytes: Bytes): Bytes => Uint8Array.of(...bytes, ...bytes)
const HEADS = [SEQUENCE, SET, OBJECT_IDENTIFIER, OCTET_STRING, UTF8_STRING, PRINTABLE_STRING, 1, 0xff, 0x55, 0x1d, 4]
const jumble = fc
  .array(fc.oneof(fc.constantFrom(...HEADS), fc.nat(40), fc.nat(255)), { maxLength: 60 })
  .map((list) => Uint8Array.from(list))

describe('an attribute of a name', () => {
  const usual = [
    attribute('2.5.4.3', PRINTABLE_STRING, 'n'.repeat(25)),
    attribute('2.5.4.11', UTF8_STRING, 'swarm-wörker'),
    attribute('2.5.4.10', IA5_STRING, 'a@b'),
    attribute('2.5.4.3', UTF8_STRING, ''),
    attribute('2.5.4.3', PRINTABLE_STRING, 'n'.repeat(118)),
  ]
  const others = [
    attribute('2.5.4.3', PRINTABLE_STRING, 'n'.repeat(119)),
    attribute('2.5.4.3', PRINTABLE_STRING, 'n'.repeat(300)),
    attribute('0.9.2342.19200300.100.1.25', IA5_STRING, 'org'),
    attribute('2.5.4.200', UTF8_STRING, 'a'),
  ]

  it('takes the fast path in the form that nodes use, but not if it is long or has an unusual type', () => {
    for (const bytes of usual) expect(agreeOnAttribute(followed(bytes))).toBe(true)
    for (const bytes of others) expect(agreeOnAttribute(followed(bytes))).toBe(false)
  })

  it('is read alike by the fast path and the general parser if any byte is changed, added, removed or cut off', () => {
    let taken = 0
    for (const bytes of [...usual, ...others])
      for (const [variant, end] of variants(bytes)) if (agreeOnAttribute(variant, end)) taken += 1
    expect(taken).toBeGreaterThan(1000)
  })

  it('is read alike by the fast path and the general parser from random mixes of its parts', async () => {
    await fc.assert(
      fc.property(jumble, (bytes) => {
        agreeOnAttribute(bytes)
      }),
      { numRuns: 2000 },
    )
  })
})

describe('a name', () => {
  const type = fc.constantFrom(
    '2.5.4.3',
    '2.5.4.10',
    '2.5.4.11',
    '2.5.4.6',
    '2.5.4.200',
    '2.5.29.3',
    '2.999.3',
    '0.9.2342.19200300.100.1.25',
    '1.2.840.113549.1.9.1',
  )
  const ascii = fc.string({ unit: fc.constantFrom(...'azAZ09 -.='.split('')), maxLength: 140 })
  const one = fc.oneof(
    fc.record({ type, tag: fc.constantFrom(UTF8_STRING, PRINTABLE_STRING, IA5_STRING), value: ascii }),
    fc.record({ type, tag: fc.constant(UTF8_STRING), value: fc.string({ unit: codePoint, maxLength: 40 }) }),
  )

  it('is parsed exactly, for any attribute types and values', async () => {
    await fc.assert(
      fc.property(fc.array(one, { maxLength: 5 }), fc.nat(3), (attributes, before) => {
        const der = encodeSequence(...attributes.map((each) => attribute(each.type, each.tag, each.value)))
        const bytes = Uint8Array.of(...new Array<number>(before).fill(0x30), ...der, 0x30)
        const reader = openDer(bytes, refusal)
        reader.at = before
        const name = readName(reader)
        expect(name.der).toEqual(der)
        expect(name.attributes).toEqual(attributes.map(({ type: own, value }) => ({ type: own, value })))
        expect(reader.at).toBe(before + der.length)
        reader.at = before
        expect(skipName(reader)).toBe(before)
        expect(reader.at).toBe(before + der.length)
      }),
      { numRuns: 1000 },
    )
  })

  it('is refused with invalid characters, even if they decode to one character per byte', () => {
    for (const text of [[0xff], [0x80], [0xc3], [0xe2, 0x82], [0xed, 0xa0, 0x80], [0xf0, 0x9f, 0x98]]) {
      for (const tag of [UTF8_STRING, PRINTABLE_STRING, IA5_STRING]) {
        const der = encodeSequence(
          encodeElement(SET, encodeSequence(encodeOid('2.5.4.3'), encodeElement(tag, Uint8Array.from(text)))),
        )
        for (const read of [readName, skipName])
          expect(() => read(openDer(der, refusal))).toThrowCode('CERTIFICATE_MALFORMED')
      }
    }
  })
})

describe('an extension', () => {
  const usual = [
    extension('2.5.29.15', true, Uint8Array.of(3, 2, 5, 0xa0)),
    extension('2.5.29.14', false, Uint8Array.of(4, 3, 1, 2, 3)),
    extension('2.5.29.19', true, encodeSequence()),
    extension('2.5.29.99', false, new Uint8Array(0)),
    extension('2.5.29.17', false, new Uint8Array(120)),
    extension('2.5.29.17', true, new Uint8Array(117)),
  ]
  const others = [
    extension('2.5.29.17', false, new Uint8Array(121)),
    extension('2.5.29.17', true, new Uint8Array(118)),
    extension('2.5.29.17', true, new Uint8Array(300)),
    extension('1.3.6.1.5.5.7.1.1', false, encodeSequence()),
    extension('2.5.29.200', true, encodeSequence()),
  ]

  it('takes the fast path in the form that nodes use, but not if it is long or has an unusual type', () => {
    for (const bytes of usual) expect(agreeOnExtension(followed(bytes))).toBe(true)
    for (const bytes of others) expect(agreeOnExtension(followed(bytes))).toBe(false)
  })

  it('is read alike by the fast path and the general parser if any byte is changed, added, removed or cut off', () => {
    let taken = 0
    for (const bytes of [...usual, ...others])
      for (const [variant, end] of variants(bytes)) if (agreeOnExtension(variant, end)) taken += 1
    expect(taken).toBeGreaterThan(1000)
  })

  it('is read alike by the fast path and the general parser from random mixes of its parts', async () => {
    await fc.assert(
      fc.property(jumble, (bytes) => {
        agreeOnExtension(bytes)
      }),
      { numRuns: 2000 },
    )
  })

  it('is refused by the fast path and the general parser if data follows its value, or if it is repeated', () => {
    for (const type of ['2.5.29.14', '1.2.3']) {
      const more = encodeSequence(encodeOid(type), encodeOctets(Uint8Array.of(4, 1, 7)), TRUE)
      const less = encodeSequence(encodeOid(type), encodeOctets(Uint8Array.of(4, 1, 7)))
      expect(() => readExtensions(openDer(encodeSequence(more), refusal))).toThrowCode('CERTIFICATE_MALFORMED')
      expect(() => readExtensions(openDer(encodeSequence(less, less), refusal))).toThrowCode('CERTIFICATE_MALFORMED')
      expect(readExtensions(openDer(encodeSequence(less), refusal)).critical).toBe(0)
    }
  })
})
