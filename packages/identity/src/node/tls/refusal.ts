import { isError, isPromise } from '@leastwise/base'
import { IdentityError } from '../../errors.ts'

/**
 * Runs a check of the host, and returns its refusal. TLS takes `undefined` for success, so every thrown value becomes
 * an error. A promise is a refusal too, because the handshake cannot wait for it.
 */
export function refusalBy<Facts extends readonly unknown[]>(
  check: (...facts: Facts) => unknown,
  ...facts: Facts
): Error | undefined {
  try {
    const result = check(...facts)
    if (!isPromise(result)) return undefined
    result.catch(() => undefined)
    return new IdentityError('PEER_UNTRUSTED', 'the check of the peer returned a promise; make it synchronous')
  } catch (error) {
    if (isError(error)) return error
    return new IdentityError(
      'PEER_UNTRUSTED',
      'the check of the peer threw a value that is not an error; throw an error',
    )
  }
}
