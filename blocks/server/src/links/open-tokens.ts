// Lets a CA find the join tokens of its process by the `tokenId` of a grant. An application may wrap the tokens and
// copy the grant, so no object leads from one block to the other. The channel also reaches other copies of this
// package.

import { channel, subscribe, unsubscribe } from 'node:diagnostics_channel'

/** What a CA may ask of a result of `openJoinTokens`. Only `sync` reads the store. */
export interface OpenTokens {
  /** The block's original method. If a server's `redeem` differs from it, the application has wrapped that method. */
  readonly redeem: unknown
  /** When `redeem` has last succeeded, by `performance.now()`. */
  readonly redeemedAt: () => number
  readonly sync: () => Promise<void>
  readonly has: (tokenId: string) => boolean
  /** It is also true for a token that was pruned, because that token may have been revoked. */
  readonly isRevoked: (tokenId: string) => boolean
  /** Whether the token has created this node id for this CSR. It is false for an id that the application has chosen. */
  readonly hasDrawn: (tokenId: string, csr: string | Uint8Array, nodeId: string) => boolean
}

/** Its message is an array, to which each open block adds itself. Raise the number when `OpenTokens` changes. */
const searches = /* @__PURE__ */ channel('leastwise.open-tokens.1')

/** Lets {@link findOpenTokens} find these tokens until they close. */
export function registerOpenTokens(tokens: OpenTokens, closing: AbortSignal): void {
  const addTo = (found: unknown): void => void (found as OpenTokens[]).push(tokens)
  subscribe(searches.name, addTo)
  closing.addEventListener('abort', () => unsubscribe(searches.name, addTo))
}

/** Returns the open blocks that have this token. The block that has last redeemed a token comes first. */
export function findOpenTokens(tokenId: string): readonly OpenTokens[] {
  const found: OpenTokens[] = []
  searches.publish(found)
  return found.filter((tokens) => tokens.has(tokenId)).sort((a, b) => b.redeemedAt() - a.redeemedAt())
}
