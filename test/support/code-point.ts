import * as fc from 'fast-check'

const FIRST_SURROGATE = 0xd800
const SURROGATES = 0x800

const textOf = (index: number): string => String.fromCodePoint(index < FIRST_SURROGATE ? index : index + SURROGATES)

function indexOf(text: unknown): number {
  const point = typeof text === 'string' ? (text.codePointAt(0) ?? 0) : 0
  const index = point < FIRST_SURROGATE ? point : point - SURROGATES
  if (textOf(index) !== text) throw new Error('not one code point')
  return index
}

/**
 * Any code point except a surrogate, as the `unit` of a string. It generates the same values as the unit `binary` of
 * fast-check, which first takes two seconds to build a map of all code points.
 */
export const codePoint: fc.Arbitrary<string> = fc.nat({ max: 0x10ffff - SURROGATES }).map(textOf, indexOf)
