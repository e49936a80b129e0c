import type { Json } from './json.ts'

const SPECIAL = /["\\]/
const SURROGATES_BEGIN = 0xd800
const SURROGATES_END = 0xe000
/** Characters that a comparison of texts may put in another order than their bytes have. */
const UNUSUAL = /[\ud800-\uffff]/

/**
 * Whether a string has no code unit from U+D800 up. JavaScript sorts such strings in the order of their UTF-8 bytes.
 */
export const isUsual = (text: string): boolean => !UNUSUAL.test(text)

/** Surrogates stand for characters behind all others. */
const rank = (unit: number): number => (unit >= SURROGATES_BEGIN && unit < SURROGATES_END ? unit + 0x10000 : unit)

/** Orders texts as their UTF-8 bytes are ordered. */
function compareText(one: string, other: string): number {
  if (isUsual(one) && isUsual(other)) return one < other ? -1 : 1
  const length = Math.min(one.length, other.length)
  for (let at = 0; at < length; at += 1) {
    const difference = rank(one.charCodeAt(at)) - rank(other.charCodeAt(at))
    if (difference !== 0) return difference
  }
  return one.length - other.length
}

const quoted = (text: string): string => `"${SPECIAL.test(text) ? text.replaceAll(/["\\]/g, '\\$&') : text}"`

function written(value: Json, quote: (text: string) => string): string {
  if (typeof value === 'string') return quote(value)
  if (value === null || typeof value !== 'object') return String(value)
  if (!(value instanceof Map)) return `[${(value as readonly Json[]).map((item) => written(item, quote)).join(',')}]`
  const members = [...(value as ReadonlyMap<string, Json>)].sort(([one], [other]) => compareText(one, other))
  return `{${members.map(([name, member]) => `${quote(name)}:${written(member, quote)}`).join(',')}}`
}

/**
 * Encodes a value as OLPC canonical JSON, the form over which metadata is signed. Members are sorted, there is no white
 * space, and only quotes and backslashes are escaped. So a string with a line break gives invalid JSON.
 */
export const canonicalJson = (value: Json): Uint8Array<ArrayBuffer> => new TextEncoder().encode(written(value, quoted))

/** Like {@link canonicalJson}, but with all escapes that JSON needs, so that the result can be parsed again. */
export const writeJson = (value: Json): Uint8Array<ArrayBuffer> =>
  new TextEncoder().encode(written(value, (text) => JSON.stringify(text)))
