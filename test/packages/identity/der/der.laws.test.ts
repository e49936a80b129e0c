import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { formatPem, parsePem } from '../../../../packages/identity/src/certificate/pem.ts'
import {
  type DerReader,
  enter,
  finish,
  openDer,
  readContent,
  skipAny,
} from '../../../../packages/identity/src/der/reader.ts'
import { readInteger, readOid, readSmallInteger, readTime } from '../../../../packages/identity/src/der/values.ts'
import {
  encodeElement,
  encodeOid,
  encodeSequence,
  encodeText,
  encodeTime,
  encodeUnsigned,
} from '../../../../packages/identity/src/der/writer.ts'
import { codeOf } from '../support/forge.ts'

const refusal = { code: 'CERTIFICATE_MALFORMED', document: 'sample' } as const
const reader = (...bytes: readonly number[]): DerReader => openDer(Uint8Array.from(bytes), refusal)
const refuses = (act: () => unknown): void => {
  expect(act).toThrowCode('CERTIFICATE_MALFORMED')
}

describe('DER elements', () => {
  it('of any size are read back, with no bytes left over', () => {
    for (const length of [0, 1, 127, 128, 255, 256, 65_535, 65_536, 70_000]) {
      const content = new Uint8Array(length).fill(7)
      const whole = openDer(encodeElement(4, content), refusal)
      expect(readContent(whole, 4)).toEqual(content)
      expect(() => {
        finish(whole)
      }).not.toThrow()
    }
  })

  it('are refused if their length is indefinite, too long, truncated or not minimal', () => {
    for (const bytes of [
      [4],
      [4, 0x80],
      [4, 0x81],
      [4, 0x81, 0x7f],
      [4, 0x82, 0, 0x80],
      [4, 0x82, 1],
      [4, 0x84, 0, 0, 0, 1],
      [4, 2, 1],
      [4, 0x81, 0x80, 1],
    ]) {
      refuses(() => readContent(reader(...bytes), 4))
    }
    refuses(() => readContent(reader(5, 0), 4))
    refuses(() => readContent(reader(), 4))
  })

  it('are refused if their length is not minimal, even if their content is complete', () => {
    const padded = (content: number, ...header: readonly number[]): number[] => [
      4,
      ...header,
      ...new Array<number>(content).fill(9),
    ]
    for (const bytes of [
      padded(1, 0x81, 1),
      padded(127, 0x81, 127),
      padded(128, 0x82, 0, 128),
      padded(255, 0x83, 0, 0, 255),
      padded(256, 0x83, 0, 1, 0),
    ]) {
      refuses(() => readContent(reader(...bytes), 4))
    }
    expect(readContent(reader(...padded(128, 0x81, 128)), 4)).toHaveLength(128)
    expect(readContent(reader(...padded(256, 0x82, 1, 0)), 4)).toHaveLength(256)
  })

  it('may not extend past the end of the enclosing element', () => {
    const inner = enter(reader(0x30, 2, 4, 1, 9, 9), 0x30)
    refuses(() => readContent(inner, 4))
  })

  it('of any type are skipped only if all nested elements are well-formed', () => {
    const nested = (depth: number): Uint8Array<ArrayBuffer> =>
      depth === 0 ? encodeSequence() : encodeSequence(nested(depth - 1))
    expect(() => {
      skipAny(openDer(nested(15), refusal))
    }).not.toThrow()
    refuses(() => {
      skipAny(openDer(nested(17), refusal))
    })
    for (const bytes of [[], [0x1f, 0], [0x3f, 0], [0, 0], [0x30, 2, 4, 1], [0x30, 1, 4]]) {
      refuses(() => {
        skipAny(reader(...bytes))
      })
    }
  })
})

describe('DER values', () => {
  it('integers must have the minimal encoding', () => {
    for (const bytes of [
      [2, 0],
      [2, 2, 0, 0x7f],
      [2, 2, 0xff, 0x80],
    ])
      refuses(() => readInteger(reader(...bytes)))
    for (const bytes of [
      [2, 1, 0x80],
      [2, 2, 0, 0x80],
    ])
      refuses(() => readSmallInteger(reader(...bytes)))
    expect(readInteger(openDer(encodeUnsigned(Uint8Array.of(0x80)), refusal))).toEqual(Uint8Array.of(0, 0x80))
    expect(readSmallInteger(reader(2, 1, 0x7f))).toBe(127)
  })

  it('object identifiers read back', async () => {
    const arcs = fc.tuple(
      fc.integer({ min: 0, max: 2 }),
      fc.integer({ min: 0, max: 39 }),
      fc.array(fc.integer({ min: 0, max: 2 ** 31 }), { maxLength: 8 }),
    )
    await fc.assert(
      fc.property(arcs, ([root, branch, rest]) => {
        const dotted = [root, branch, ...rest].join('.')
        expect(readOid(openDer(encodeOid(dotted), refusal))).toBe(dotted)
      }),
    )
    expect(readOid(openDer(encodeOid('2.999.3'), refusal))).toBe('2.999.3')
    refuses(() => readOid(reader(6, 9, 0x2a, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f)))
  })

  it('times read back to the second from 1950 to 9999', async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: Date.UTC(1950, 0, 1) / 1000, max: Date.UTC(9999, 11, 31, 23, 59, 59) / 1000 }),
        (second) => {
          expect(readTime(openDer(encodeTime(second * 1000 + 999), refusal))).toBe(second * 1000)
        },
      ),
    )
  })

  it('encodeText throws a RangeError for a text of 128 characters', () => {
    expect(() => encodeText(0x13, 'a'.repeat(128))).toThrow(RangeError)
  })
})

describe('PEM', () => {
  it('reads back one or more blocks, and accepts only the canonical form', async () => {
    const block = fc.uint8Array({ minLength: 1, maxLength: 200 })
    await fc.assert(
      fc.property(
        fc.array(block, { minLength: 1, maxLength: 4 }),
        fc.nat(),
        fc.constantFrom('\n', ' ', '=', 'A', '-', '\r'),
        (blocks, at, letter) => {
          const text = blocks.map((der) => formatPem('CERTIFICATE', der)).join('')
          const bytes = new TextEncoder().encode(text)
          expect(parsePem('CERTIFICATE', bytes, refusal)).toEqual(blocks)
          const place = at % (text.length + 1)
          const changed = new TextEncoder().encode(text.slice(0, place) + letter + text.slice(place))
          // With one more character, the text is refused or is the canonical form of other content.
          let read: readonly Uint8Array[] = []
          const code = codeOf(() => {
            read = parsePem('CERTIFICATE', changed, refusal)
          })
          if (code === 'ok')
            expect(new TextEncoder().encode(read.map((der) => formatPem('CERTIFICATE', der)).join(''))).toEqual(changed)
          else expect(code).toBe('CERTIFICATE_MALFORMED')
        },
      ),
      { numRuns: 500 },
    )
  })
})
