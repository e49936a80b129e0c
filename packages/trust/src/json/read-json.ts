import { type JsonRules, type JsonSpan, parseStrictJson } from '@leastwise/base'
import { TrustError } from '../errors.ts'
import { MAX_DEPTH } from '../limits.ts'
import { canonicalJson, isUsual } from './canonical-json.ts'
import type { JsonObject } from './json.ts'

/** An object that was read, and what signatures over one of its members are made over. */
export interface ReadObject {
  readonly members: JsonObject
  /** The canonical bytes of the member, or `null` when there is none. */
  readonly bytesOf: (name: string) => Uint8Array<ArrayBuffer> | null
}

const INTEGER = /^-?(?:0|[1-9][0-9]*)$/
const SURROGATE = /\p{Surrogate}/u

const refuse = (what: string): TrustError =>
  new TrustError('METADATA_MALFORMED', `metadata is not strict JSON: ${what}`)

const RULES: JsonRules<number> = {
  maxDepth: MAX_DEPTH,
  refuse,
  parseNumber: (text) => {
    if (!INTEGER.test(text)) throw refuse('a number that is not an integer')
    const value = Number(text)
    if (!Number.isSafeInteger(value) || Object.is(value, -0)) throw refuse('an integer that is not exact')
    return value
  },
  validateEscaped: (value) => {
    if (SURROGATE.test(value)) throw refuse('half a character')
  },
  isInOrder: (previous, name) => (previous === null || previous < name) && isUsual(name),
}

function decode(bytes: Uint8Array): string {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes)
  } catch {
    throw refuse('it is not UTF-8')
  }
}

/**
 * Reads an object that means the same to every reader: no member twice, no number but exact integers, no broken text.
 *
 * @throws {@link TrustError} `METADATA_MALFORMED`
 */
export function readObject(bytes: Uint8Array): ReadObject {
  const text = decode(bytes)
  const spans = new Map<string, JsonSpan>()
  const members = parseStrictJson(text, { ...RULES, onField: (name, span) => spans.set(name, span) })
  if (!(members instanceof Map)) throw refuse('it is no object')
  return {
    members: members as JsonObject,
    bytesOf: (name) => {
      const span = spans.get(name)
      const value = (members as JsonObject).get(name)
      if (span === undefined || value === undefined) return null
      return span.canonical ? new TextEncoder().encode(text.slice(span.start, span.end)) : canonicalJson(value)
    },
  }
}
