import { type JsonRules, type JsonSpan, parseStrictJson } from '@leastwise/base'
import { TrustError } from '../errors.ts'
import { MAX_DEPTH } from '../limits.ts'
import { canonicalJson, isUsual } from './canonical-json.ts'
import type { JsonObject } from './json.ts'

/** A parsed JSON object, with access to the canonical bytes of its members, over which signatures are made. */
export interface ReadObject {
  readonly members: JsonObject
  /** Returns a member as canonical JSON, or `null` if there is no such member. */
  readonly bytesOf: (name: string) => Uint8Array<ArrayBuffer> | null
}

const INTEGER = /^-?(?:0|[1-9][0-9]*)$/
const SURROGATE = /\p{Surrogate}/u

const refuse = (what: string): TrustError =>
  new TrustError('METADATA_MALFORMED', `metadata is not strict JSON: ${what}`)

const RULES: JsonRules<number> = {
  maxDepth: MAX_DEPTH,
  refuse,
  parseNumber: (text, refuseHere) => {
    if (!INTEGER.test(text)) throw refuseHere('a number that is not an integer')
    const value = Number(text)
    if (!Number.isSafeInteger(value) || Object.is(value, -0)) throw refuseHere('an integer that is not exact')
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
 * Parses a JSON object strictly, so that no other parser can read it differently. It refuses duplicate members, numbers
 * that are not safe integers, and invalid Unicode.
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
