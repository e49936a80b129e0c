import { errorCodeOf, parseAddress, parseHostAndPort } from '@leastwise/contract'

const ADDRESS_OPTION_PATTERN = /^--(advertise|join|listen|manager|operator-listen|serve)(?:=(.*))?$/su
/**
 * An invalid address is repeated in the error only up to this length. A longer value may be a token that was given by
 * mistake.
 */
const MAX_SHOWN_ADDRESS_CHARS = 60
/** Matches strings that may hold a credential: a token, a key, or a URL with a user, a query or a fragment. */
const CREDENTIAL_PATTERN = /SWM(?:TKN|KEY)|[@?#]/i

/** Returns the option value that is an invalid address; null if there is none or it is not safe to repeat. */
export function findInvalidAddress(words: readonly string[]): string | null {
  for (const [at, word] of words.entries()) {
    const option = ADDRESS_OPTION_PATTERN.exec(word)
    if (option === null) continue
    const parse = option[1] === 'join' || option[1] === 'manager' ? parseAddress : parseHostAndPort
    for (const text of (option[2] ?? words[at + 1] ?? '').split(','))
      try {
        parse(text)
      } catch (error) {
        if (errorCodeOf(error) === 'ADDRESS_INVALID')
          return text.length > MAX_SHOWN_ADDRESS_CHARS || CREDENTIAL_PATTERN.test(text) ? null : text
      }
  }
  return null
}
