// Gets a join token from a function of the application. A function that hangs or returns no token fails the attempt.

import { awaitUnlessAborted, type Clock, checkArgument, decodeText, STRING_OR_BYTES } from '@leastwise/base'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { createRequestDeadline } from '@leastwise/protocol/credentials.ts'
import type { FetchToken } from '../identity/identity-types.ts'

/**
 * Calls the function of the option `token`. The wait ends with the signal or the time limit, even if the call hangs.
 */
export async function fetchToken(token: FetchToken, stopped: AbortSignal | undefined, clock: Clock): Promise<string> {
  using deadline = createRequestDeadline(stopped, clock)
  const { signal } = deadline
  signal.throwIfAborted()
  const fetchedToken = await awaitUnlessAborted(Promise.resolve(token({ signal })), signal)
  checkArgument('openIdentity', 'the result of token', fetchedToken, STRING_OR_BYTES)
  const text = decodeText(fetchedToken).trim()
  // The text may be any credential, so only the server would notice UTF-16, and could not name the cause.
  if (text.includes('\0'))
    throw new IdentityError('TOKEN_MALFORMED', 'the result of token has a zero byte; save its file as UTF-8')
  if (text === '')
    throw new IdentityError(
      'TOKEN_MALFORMED',
      'the result of token is empty; return a token from your function "token"',
    )
  return text
}
