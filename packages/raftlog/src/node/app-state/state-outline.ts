// Measures a large state without encoding it whole. Its long strings are kept aside, so a copy shares them, and only
// those that differ from an earlier outline are measured. The cost then follows the number of objects, not their bytes.

import { decodeState, encodeState, LONG_STRING, MAX_NESTING_DEPTH } from './state-text.ts'

/** A state in the form of `encodeState`, but with its long strings aside. */
export interface StateOutline {
  readonly text: string
  readonly longStrings: readonly string[]
  /** What the long strings would add to `text`. */
  readonly longBytes: number
  /** The `bytes` of `encodeState`. It is lower if the state has a long string in an object that is in two places. */
  readonly bytes: number
}

const NO_OUTLINE = { longStrings: [], longBytes: 0 }

const measure = (strings: readonly string[]): number =>
  strings.reduce((sum, each) => sum + Buffer.byteLength(JSON.stringify(each)) - LONG_STRING.length, 0)

/** @throws TypeError for a value that cannot be copied. */
export function outlineOf(
  value: unknown,
  earlier: Pick<StateOutline, 'longBytes' | 'longStrings'> = NO_OUTLINE,
): StateOutline {
  const longStrings: string[] = []
  const { text, bytes, isPlain } = encodeState(value, MAX_NESTING_DEPTH, longStrings)
  const commonCount = Math.min(longStrings.length, earlier.longStrings.length)
  let head = 0
  while (head < commonCount && longStrings[head] === earlier.longStrings[head]) head += 1
  let tail = 0
  while (head + tail < commonCount && longStrings.at(-1 - tail) === earlier.longStrings.at(-1 - tail)) tail += 1
  const middleOf = (strings: readonly string[]): readonly string[] => strings.slice(head, strings.length - tail)
  const longBytes = earlier.longBytes - measure(middleOf(earlier.longStrings)) + measure(middleOf(longStrings))
  return { text, longStrings, longBytes, bytes: bytes + longBytes * (isPlain ? 1 : 2) }
}

/** Returns a new copy of the state. */
export const copyOfOutline = ({ text, longStrings }: StateOutline): unknown => decodeState(text, longStrings)
