// Reads the link of the join tokens for `serveHttps`. An application's own object with `redeem` has no link.
// The link serves only the health check and the comparison of roots. A token is redeemed without it.

import { checkLinkVersion, TOKENS_LINK, type TokensLink } from '@leastwise/protocol/links/block-links.ts'

export interface LinkedTokens {
  /** Reads the store of the tokens, if they have a link. */
  readonly sync: () => Promise<void>
  /** Returns the roots that the tokens name, in PEM, or undefined without a link. */
  readonly roots: () => string | undefined
}

/**
 * Searches the object and its prototypes. The tokens may be a `Proxy` of the application, whose trap `get` expects only
 * the names of methods. So this reads descriptors, which does not call that trap.
 */
function findLink(tokens: object | null): TokensLink | undefined {
  if (tokens === null) return undefined
  const getLink = Object.getOwnPropertyDescriptor(tokens, TOKENS_LINK)?.value as (() => TokensLink) | undefined
  return getLink?.() ?? findLink(Reflect.getPrototypeOf(tokens))
}

export function readTokensLink(tokens: object | undefined): LinkedTokens {
  const link = findLink(tokens ?? null)
  checkLinkVersion('serveHttps: tokens', link)
  return {
    sync: async () => await link?.sync(),
    roots: () => link && Buffer.from(link.bundle()).toString(),
  }
}
