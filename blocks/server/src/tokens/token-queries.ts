// Answers the questions that a CA of this process asks about a token, while it signs for a join.

import { get } from '@leastwise/tokens/persistent-map.ts'
import { recall } from '@leastwise/tokens/registry/redemptions.ts'
import type { TokenRegistry } from '@leastwise/tokens/registry/state.ts'
import type { OpenTokens } from '../links/open-tokens.ts'
import { identifyRequest } from './identify-request.ts'

/**
 * A pruned token counts as revoked, because it may have been.
 * `hasDrawn` says whether the token has created this node id for this request.
 */
export const createTokenQueries = (state: () => TokenRegistry): Pick<OpenTokens, 'has' | 'hasDrawn' | 'isRevoked'> => ({
  has: (tokenId) => get(state().tokens, tokenId) !== null,
  isRevoked: (tokenId) => get(state().tokens, tokenId)?.revokedAt !== null,
  hasDrawn: (tokenId, csr, nodeId) => {
    const token = get(state().tokens, tokenId)
    // `recall` returns the node id that the token has recorded under a hash of a request.
    const leadsToNode = (hash: string): boolean =>
      token !== null && recall(state().redemptions, token.serial, hash) === nodeId
    const requestHash = identifyRequest(csr).hashFor(leadsToNode)
    return leadsToNode(requestHash)
  },
})
