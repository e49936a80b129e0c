// The rules for the arguments that several calls pass to a program.

import { listOf, OBJECT, type Rule, STRING, textRule } from '@leastwise/base'

export const COMMAND: Rule = textRule(
  'the path or the name of a program',
  (path) => path !== '' && !path.includes('\0'),
)

export const WORDS: Rule = listOf('a list of strings', STRING)

/** A `Map` is refused, because it would count as an empty object. */
export const VARIABLES: Rule = {
  expected: 'an object of strings',
  test: (value) =>
    OBJECT.test(value) &&
    !(Symbol.iterator in (value as object)) &&
    Object.values(value as object).every((entry) => entry === undefined || typeof entry === 'string'),
}
