// Reads what an application's check of a signature or of a peer has returned. Each doubt is a refusal.

import type { ErrorClass } from '../errors/coded-errors.ts'
import { isError } from '../realms.ts'
import { checkSynchronous, wrongArgument } from './argument-checks.ts'

/**
 * Reads the answer of a check of a signature.
 *
 * @throws TypeError unless it is a boolean. A key service answers with an object, also for an invalid signature.
 */
export function isVerified(answer: unknown, name = 'the verifier'): boolean {
  if (typeof answer === 'boolean') return answer
  checkSynchronous(name, answer)
  throw wrongArgument(`the result of ${name}`, 'true or false', answer)
}

/**
 * Returns only if an authorizer has admitted its peer, by returning `true` or nothing. It throws a returned error,
 * `PEER_UNTRUSTED` for `false`, and a `TypeError` for any other result.
 */
export function checkAuthorizerResult(result: unknown, Refusal: ErrorClass<'PEER_UNTRUSTED'>): void {
  if (result === undefined || result === true) return
  if (isError(result)) throw result
  if (result === false)
    throw new Refusal('PEER_UNTRUSTED', 'the check of the peer returned false; connect with a peer that it allows')
  checkSynchronous('the check of the peer', result)
  throw wrongArgument('the result of the check of the peer', 'true, false, an error or nothing', result)
}

/** Calls an application's authorizer, and throws its refusal. */
export function runAuthorizer<Peer>(
  authorize: (peer: Peer) => unknown,
  peer: Peer,
  Refusal: ErrorClass<'PEER_UNTRUSTED'>,
): void {
  checkAuthorizerResult(authorize(peer), Refusal)
}
