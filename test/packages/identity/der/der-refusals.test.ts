import { describe, expect, it } from 'vitest'
import { type DerReader, finish, openDer, skipAny, skipContent } from '../../../../packages/identity/src/der/reader.ts'
import {
  readBoolean,
  readDefaultFalse,
  readNamedBits,
  readOid,
  readSmallInteger,
  readTime,
  skipBitString,
  skipBits,
  skipInteger,
} from '../../../../packages/identity/src/der/values.ts'

/** A `|` marks the end of the enclosing element. The reader must not use the bytes behind it. */
function readerOf(hex: string): DerReader {
  const [inside = '', behind = ''] = hex.replaceAll(' ', '').split('|')
  const bytes = Uint8Array.from(Buffer.from(inside + behind, 'hex'))
  return { ...openDer(bytes, { code: 'CERTIFICATE_MALFORMED', document: 'certificate' }), end: inside.length / 2 }
}

const skipOctets = (reader: DerReader): number => skipContent(reader, 0x04)

describe('the DER reader names the fault of', () => {
  it.each<[string, (reader: DerReader) => unknown, string, string]>([
    ['an element behind the end of its parent', skipOctets, '| 04 00', 'ends too early'],
    ['an element of another type', skipOctets, '05 00', 'an unexpected ASN.1 tag'],
    ['a surplus element', finish, '05 00', 'more elements'],
    ['a length behind the end of its parent', skipOctets, '04 | 00', 'inside an element header'],
    ['a long length that leaves its parent', skipOctets, '04 82 01 | 00', 'inside an element header'],
    ['short content that leaves its parent', skipOctets, '04 02 00 | 00', 'inside an element;'],
    ['long content that leaves its parent', skipOctets, `04 81 80 ${'00'.repeat(127)} | 00`, 'inside an element;'],
    ['an indefinite length', skipOctets, '04 80 00 00', 'indefinite or oversized'],
    ['a length of four bytes', skipOctets, '04 84 01 00 00 00', 'indefinite or oversized'],
    ['the length 127 in the long form', skipOctets, `04 81 7f ${'00'.repeat(127)}`, 'not minimal'],
    ['a length with a leading zero', skipOctets, `04 82 00 80 ${'00'.repeat(128)}`, 'not minimal'],
    ['a missing element of any type', skipAny, '', 'ends too early'],
    ['a tag of several bytes', skipAny, '1f 01 00', 'tag number'],
    ['the tag 0', skipAny, '00 00', 'tag number'],
    ['an empty integer', skipInteger, '02 00', 'empty integer'],
    ['127 with a leading zero', skipInteger, '02 02 00 7f', 'not minimal'],
    ['-128 with a leading FF', skipInteger, '02 02 ff 80', 'not minimal'],
    ['a small integer of two bytes', readSmallInteger, '02 02 01 00', 'out of range'],
    ['a negative small integer', readSmallInteger, '02 01 80', 'out of range'],
    ['a boolean of two bytes', readBoolean, '01 02 ff ff', 'neither 00 nor FF'],
    ['the boolean 01', readBoolean, '01 01 01', 'neither 00 nor FF'],
    ['an explicit default', readDefaultFalse, '01 01 00', 'default value'],
    ['an empty signature', skipBitString, '03 00 | 00', 'whole bytes'],
    ['a signature with unused bits', skipBitString, '03 02 01 00', 'whole bytes'],
    ['an empty bit string', skipBits, '03 00', 'bit string'],
    ['a bit string with eight unused bits', skipBits, '03 02 08 00', 'bit string'],
    ['named bits with 32 unused bits', readNamedBits, '03 02 20 01', 'not canonical'],
    ['named bits of three bytes', readNamedBits, '03 04 00 00 00 01', 'not canonical'],
    ['named bits with a trailing zero', readNamedBits, '03 02 00 02', 'not canonical'],
    ['an arc with a leading zero', readOid, '06 03 2a 80 01', 'not minimal'],
    ['an arc just above the limit', readOid, '06 08 2a 81 80 80 80 80 81 00', 'not minimal'],
    ['an empty object identifier', readOid, '06 00', 'cut off'],
    ['an unfinished arc', readOid, '06 02 2a 81', 'cut off'],
  ])('%s', (_, read, hex, fault) => expect(() => read(readerOf(hex))).toThrow(fault))

  it.each([
    [0x17, '260101000000Z0', 'whole seconds of UTC'],
    [0x17, '260101000000+', 'whole seconds of UTC'],
    [0x18, '000000000000xxZ', 'than digits'],
    [0x18, '20491231235959Z', 'before 2050'],
    [0x17, '260100000000Z', 'invalid date or time'],
    [0x17, '260229000000Z', 'invalid date or time'],
    [0x17, '260101240000Z', 'invalid date or time'],
    [0x17, '260101006000Z', 'invalid date or time'],
    [0x17, '260101000060Z', 'invalid date or time'],
  ])('a time with the tag %i and the text %s', (tag, text, fault) => {
    const hex = Buffer.of(tag, text.length, ...Buffer.from(text)).toString('hex')
    expect(() => readTime(readerOf(hex))).toThrow(fault)
  })
})
