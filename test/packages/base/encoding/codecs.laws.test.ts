import { runInNewContext } from 'node:vm'
import {
  byteCursor,
  concatBytes,
  decodeBase36,
  decodeBase64,
  decodeUnpaddedBase64,
  encodeBase36,
  encodeBase64,
  encodeUnpaddedBase64,
  equalBytes,
  formatHex,
  readFields,
  shortText,
  u8,
  u16,
  u32,
  u64,
} from '@leastwise/base'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'

const toHex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')
const oneOf = (letters: string) => fc.nat(letters.length - 1).map((at) => letters.charAt(at))

describe('number formats', () => {
  it('base 36 agrees with BigInt and is undone by its decoder', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 32 }), (data) => {
        const text = encodeBase36(data, 50)
        expect(text).toBe(
          BigInt(`0x0${toHex(data)}`)
            .toString(36)
            .padStart(50, '0'),
        )
        expect(toHex(decodeBase36(text, data.length)!)).toBe(toHex(data))
      }),
    )
  })

  it('base 36 knows lower-case digits and the width of the number, and nothing else', () => {
    for (const text of ['A', '-', ' ', '_', '0.1', 'é', '/', ':', '`', '{']) expect(decodeBase36(text, 8)).toBeNull()
    expect(decodeBase36('73', 1)).toEqual(Uint8Array.of(255))
    expect(decodeBase36('74', 1)).toBeNull()
  })

  it('base 36 gives back its bytes, and refuses what is too large', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ minLength: 8, maxLength: 8 }), (bytes) => {
        expect(decodeBase36(encodeBase36(bytes, 13), 8)).toEqual(new Uint8Array(bytes))
      }),
    )
    expect(decodeBase36('3w5e11264sgsf', 8)).toEqual(new Uint8Array(8).fill(0xff))
    expect(decodeBase36('3w5e11264sgsg', 8)).toBeNull()
  })

  it('unpadded base 64 agrees with Buffer, which is laxer, and is undone by its decoder', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 70 }), (data) => {
        const text = encodeUnpaddedBase64(data)
        expect(text).toBe(Buffer.from(data).toString('base64').replace(/=+$/, ''))
        expect(toHex(decodeUnpaddedBase64(text)!)).toBe(toHex(data))
      }),
    )
    const letters = fc.string({ unit: oneOf('AQgw/+89z= é'), maxLength: 12 })
    await fc.assert(
      fc.property(letters, (text) => {
        const data = decodeUnpaddedBase64(text)
        return data === null || encodeUnpaddedBase64(data) === text
      }),
    )
  })
})

it('base64 and hex take a subclass of bytes from another realm, as a Buffer is under Jest with jsdom', () => {
  const foreign = runInNewContext('class Buffer extends Uint8Array {}; Buffer.of(1)') as Uint8Array
  expect([encodeBase64(foreign), encodeUnpaddedBase64(foreign), formatHex(foreign)]).toEqual(['AQ==', 'AQ', '01'])
})

describe('base64', () => {
  it('is what the platform writes, and reads back', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (data) => {
        const text = encodeBase64(data)
        expect(text).toBe(Buffer.from(data).toString('base64'))
        expect(decodeBase64(text)).toEqual(data)
      }),
    )
  })

  it('has no bits left over, no padding elsewhere, and no other alphabet', () => {
    for (const bad of [
      'AB==',
      'AAB=',
      'A===',
      '====',
      'AA=A',
      '=AAA',
      'AA',
      'A-==',
      'AA_=',
      'AAA ',
      'AAAA=',
      'AQ==AQ==',
    ])
      expect(decodeBase64(bad), bad).toBeNull()
    expect(decodeBase64('AQ==')).toEqual(Uint8Array.of(1))
    expect(decodeBase64('AAE=')).toEqual(Uint8Array.of(0, 1))
    expect(decodeBase64('')).toEqual(new Uint8Array(0))
  })

  it('has one text for each content', async () => {
    const ascii = fc
      .array(fc.constantFrom('A', 'B', 'Q', 'g', 'w', '+', '/', '=', '-', ' ', '\n', 'é'), { maxLength: 12 })
      .map((letters) => letters.join(''))
    await fc.assert(
      fc.property(ascii, (text) => {
        const data = decodeBase64(text)
        if (data !== null) expect(encodeBase64(data)).toBe(text)
        else expect(Buffer.from(text, 'base64').toString('base64') === text && text.length % 4 === 0).toBe(false)
      }),
      { numRuns: 2000 },
    )
  })
})

describe('bytes', () => {
  it('hex, comparison and concatenation agree with Buffer', async () => {
    const some = fc.uint8Array({ maxLength: 9, min: 0xfe })
    await fc.assert(
      fc.property(fc.uint8Array(), some, some, (data, a, b) => {
        expect(formatHex(data)).toBe(toHex(data))
        expect([equalBytes(a, b), equalBytes(data, data.slice())]).toEqual([Buffer.from(a).equals(b), true])
        expect(toHex(concatBytes([a, data, b]))).toBe(toHex(Buffer.concat([a, data, b])))
      }),
    )
  })

  it('a cursor reads big-endian fields, and refuses each truncation', () => {
    const data = concatBytes([u8(1), u16(0x203), u32(0xff050607), u64(2n ** 63n + 8n), shortText('ab')])
    expect(toHex(data)).toBe('010203ff0506078000000000000008026162')
    const read = (bytes: Uint8Array) => readFields(bytes, (at) => [at.u8(), at.u16(), at.u32(), at.u64(), at.text()])
    expect(read(data)).toEqual([1, 0x203, 0xff050607, 2n ** 63n + 8n, 'ab'])
    for (let end = 0; end < data.length; end += 1) expect(read(data.subarray(0, end))).toBeNull()
    expect(() => byteCursor(data, () => new Error('short')).bytes(data.length + 1)).toThrow('short')
  })
})
