// Measures a large state without encoding it whole. Its long strings are kept aside, so a copy shares them, and only
// those that differ from an earlier outline are measured. The cost then follows the number of objects, not their bytes.
//
// The measure is the size in a snapshot. A snapshot holds a state as plain data. If that form loses a detail, such as
// an object that is in two places, the state is not "plain". The snapshot then also holds the text of `encodeState`,
// which is exact.

import { decodeState, encodeState, LONG_STRING_PLACEHOLDER, MAX_NESTING_DEPTH } from './state-text.ts'

interface MeasuredStrings {
  readonly longStrings: readonly string[]
  /** What the long strings would add to the text of an outline. */
  readonly longBytes: number
}

/** A state as the exact text of `encodeState`, but with a placeholder for each long string. */
export interface StateOutline extends MeasuredStrings {
  readonly text: string
  /**
   * The approximate size of the state in a snapshot. It is too low if an object with a long string is in two places,
   * because plain data repeats that object.
   */
  readonly bytes: number
}

const NO_STRINGS: MeasuredStrings = { longStrings: [], longBytes: 0 }

/** Returns how many bytes longer a text gets if these strings replace their placeholders. */
function measure(strings: readonly string[]): number {
  let bytes = 0
  for (const string of strings) bytes += Buffer.byteLength(JSON.stringify(string)) - LONG_STRING_PLACEHOLDER.length
  return bytes
}

/** Measures only what lies between the common start and the common end of both lists. */
function measureAgain(strings: readonly string[], earlier: MeasuredStrings): number {
  const maxCommon = Math.min(strings.length, earlier.longStrings.length)
  let sameAtStart = 0
  while (sameAtStart < maxCommon && strings[sameAtStart] === earlier.longStrings[sameAtStart]) sameAtStart += 1
  let sameAtEnd = 0
  while (sameAtStart + sameAtEnd < maxCommon && strings.at(-1 - sameAtEnd) === earlier.longStrings.at(-1 - sameAtEnd))
    sameAtEnd += 1

  const removed = earlier.longStrings.slice(sameAtStart, earlier.longStrings.length - sameAtEnd)
  const added = strings.slice(sameAtStart, strings.length - sameAtEnd)
  return earlier.longBytes - measure(removed) + measure(added)
}

/**
 * @param earlier - The outline of a similar state. It only saves time.
 * @throws TypeError for a value that cannot be copied.
 */
export function outlineOf(value: unknown, earlier: MeasuredStrings = NO_STRINGS): StateOutline {
  const longStrings: string[] = []
  const { text, bytes, isPlain } = encodeState(value, MAX_NESTING_DEPTH, longStrings)
  const longBytes = measureAgain(longStrings, earlier)
  const copiesInSnapshot = isPlain ? 1 : 2
  return { text, longStrings, longBytes, bytes: bytes + longBytes * copiesInSnapshot }
}

/** Returns a new copy of the state. */
export const copyOfOutline = ({ text, longStrings }: StateOutline): unknown => decodeState(text, longStrings)
