// Turns an application's check of a peer into the result that TLS expects: an error, or undefined. Each doubt is a
// refusal.

import { checkAuthorizerResult, isError } from '@leastwise/base'
import { IdentityError } from '@leastwise/identity/errors.ts'

/**
 * Runs an application's check of a peer, and returns its refusal, or `undefined` if the peer passes. A thrown
 * value that is not an error is replaced by one, because TLS would treat `undefined` as success. What the check
 * returns is read by `checkAuthorizerResult`.
 */
export function refusalBy<Facts extends readonly unknown[]>(
  check: (...facts: Facts) => unknown,
  ...facts: Facts
): Error | undefined {
  try {
    checkAuthorizerResult(check(...facts), IdentityError)
    return undefined
  } catch (error) {
    if (isError(error)) return error
    return new IdentityError(
      'PEER_UNTRUSTED',
      'the check of the peer threw a value that is not an error; throw an error',
    )
  }
}
