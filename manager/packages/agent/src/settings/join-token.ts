import { isUint8Array } from 'node:util/types'
import { awaitUnlessAborted } from '@leastwise/base'
import { ClusterError, extractCredential } from '@leastwise/contract'
import { createJoinTokenWithZeroSecret } from '@leastwise/peer'
import type { AgentOptions } from './node-options.ts'

/** Where a node gets its join token. */
export interface JoinTokenSource {
  /** Returns the token for a join. It is called only if the node has to join. */
  readonly obtain: (signal: AbortSignal) => Promise<string> | string
  /**
   * Returns the token without any side effect, so that it can be compared with the node's identity. Returns `''` if
   * only `obtain` can get the token. Throws if the node was given no token.
   */
  readonly peek: () => string
}

async function callTokenFunction(
  token: (options: { readonly signal: AbortSignal }) => unknown,
  signal: AbortSignal,
): Promise<string> {
  signal.throwIfAborted()
  let given: unknown
  try {
    given = await awaitUnlessAborted(Promise.resolve(token({ signal })), signal)
  } catch (cause) {
    signal.throwIfAborted()
    // The message of the cause is not repeated, because it may contain the credential that the function has sent.
    throw new ClusterError('TOKEN_NEEDED', 'the function of the option token has failed; look at the cause', { cause })
  }
  const found = typeof given === 'string' || isUint8Array(given) ? extractCredential('join token', given) : ''
  if (found !== '') return found
  throw new ClusterError(
    'TOKEN_NEEDED',
    'the function of the option token has returned no token; return it as a string',
  )
}

/** Returns the source for the options `token` and `join`. */
export function toJoinTokenSource({ token, join }: Pick<AgentOptions, 'join' | 'token'>): JoinTokenSource {
  if (typeof token === 'function')
    return { obtain: async (signal) => await callTokenFunction(token, signal), peek: () => '' }
  const read = (): string => {
    if (join !== undefined) return createJoinTokenWithZeroSecret(join.cluster)
    if (token === undefined)
      throw new ClusterError('TOKEN_NEEDED', 'this node has not joined yet; give it a join token')
    return extractCredential('join token', token)
  }
  return { obtain: read, peek: read }
}
