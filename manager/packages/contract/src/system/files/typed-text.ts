import { type CredentialKind, decodeExactText, findCredential, parseStrictJson } from '@leastwise/base'
import { ClusterError } from '../../errors.ts'

export { decodeText } from '@leastwise/base'

const MAX_JSON_DEPTH = 64
const JSON_NUMBER_PATTERN = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/

/**
 * Returns the text of a file in which each character counts, such as a template or a password.
 *
 * @param name - What the file is called in the error message.
 * @throws ClusterError `USAGE` if the file is not UTF-8.
 */
export const decodeTextFile = (bytes: Uint8Array, name: string): string =>
  decodeExactText(bytes, (problem) => new ClusterError('USAGE', `${name} ${problem}`))

/**
 * Checks the JSON of a file that a person may have edited. A field that occurs twice is refused, because `JSON.parse`
 * would keep only its last value.
 *
 * @throws ClusterError `USAGE` with the line of the mistake. Unlike that of `JSON.parse`, the message quotes nothing.
 */
export function checkJsonText(text: string, name: string): void {
  if (text.trim() === '') throw new ClusterError('USAGE', `${name} is empty; give JSON`)
  parseStrictJson(text, {
    maxDepth: MAX_JSON_DEPTH,
    refuse: (problem) => new ClusterError('USAGE', `${name} is not JSON: ${problem}; correct it`),
    parseNumber: (digits, refuse) => {
      if (!JSON_NUMBER_PATTERN.test(digits)) throw refuse('a value is missing or wrong')
      return Number(digits)
    },
  })
}

/**
 * Finds the join token or unlock key anywhere in a user's input.
 *
 * @throws ClusterError `USAGE` if the input contains several tokens or keys.
 */
export const extractCredential = (kind: CredentialKind, given: string | Uint8Array): string =>
  findCredential(kind, given, (message) => new ClusterError('USAGE', message))
