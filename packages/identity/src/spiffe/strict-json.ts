import { parseStrictJson, type StrictJson } from '@leastwise/base'

/** A number as it is written: a sequence number may have more digits than a JavaScript number can hold. */
export interface JsonNumber {
  readonly digits: string
}

/** JSON as data without prototypes; objects are maps. */
export type JsonValue = StrictJson<JsonNumber>

/** Deeper than any document of ours, and far from the end of the stack. */
// Limit (Certificates): levels of a SPIFFE bundle | $ | `SPIFFE_BUNDLE_MALFORMED`
export const MAX_JSON_DEPTH = 16

const NUMBER = /^-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][+-]?[0-9]+)?$/u

class Refused extends Error {}

function parseNumber(digits: string): JsonNumber {
  if (!NUMBER.test(digits)) throw new Refused()
  return { digits }
}

/**
 * Reads JSON (RFC 8259) and refuses a name that occurs twice in an object: two readers could take a different one of the two.
 *
 * @returns The value, or `undefined` for anything that is not exactly one JSON value of at most {@link MAX_JSON_DEPTH} levels.
 */
export function readStrictJson(text: string): JsonValue | undefined {
  try {
    return parseStrictJson(text, { maxDepth: MAX_JSON_DEPTH, parseNumber, refuse: () => new Refused() })
  } catch (error) {
    if (error instanceof Refused) return undefined
    throw error
  }
}
