import { parseStrictJson, type StrictJson } from '@leastwise/base'

/**
 * A JSON number in its original text. It is not converted, because a sequence number may exceed the precision of a
 * JavaScript number.
 */
export interface JsonNumber {
  readonly digits: string
}

/** A parsed JSON value. Objects are maps, so no member name has a special meaning. */
export type JsonValue = StrictJson<JsonNumber>

/** The maximum nesting of JSON in a SPIFFE bundle. It is deeper than any real bundle, and prevents a stack overflow. */
// Limit: levels of a SPIFFE bundle. Beyond it: `SPIFFE_BUNDLE_MALFORMED`.
export const MAX_JSON_DEPTH = 16

const NUMBER = /^-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][+-]?[0-9]+)?$/u

class Refused extends Error {}

function parseNumber(digits: string): JsonNumber {
  if (!NUMBER.test(digits)) throw new Refused()
  return { digits }
}

/**
 * Parses JSON (RFC 8259). It refuses an object with a repeated member name, because two parsers could each take a
 * different value.
 *
 * @returns The value, or `undefined` for anything that is not exactly one JSON value of at most {@link MAX_JSON_DEPTH}
 *   levels.
 */
export function readStrictJson(text: string): JsonValue | undefined {
  try {
    return parseStrictJson(text, { maxDepth: MAX_JSON_DEPTH, parseNumber, refuse: () => new Refused() })
  } catch (error) {
    if (error instanceof Refused) return undefined
    throw error
  }
}
