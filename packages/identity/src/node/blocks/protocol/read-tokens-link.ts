// Reads the link of the join tokens for `serveHttps`. Only this file knows that the tokens may lack some of it.
//
// An application's own object with `redeem` has no link, and nor have the tokens of release 0.8. Before release 0.12,
// the link has no `bundle`.

import { TOKENS_LINK, type TokensLink } from '@leastwise/base/node'

export interface LinkedTokens {
  /** Reads the store of the tokens, if they have a link. */
  readonly sync: () => Promise<void>
  /** Returns the roots that the tokens name, in PEM, or undefined if the tokens do not show them. */
  readonly roots: () => string | undefined
}

/** The link as any release may have written it. It is itself a function, which reads the store of the tokens. */
type ExchangedLink = (() => Promise<void>) & Partial<Pick<TokensLink, 'bundle'>>

/**
 * Searches the object and its prototypes. The tokens may be a `Proxy` of the application, whose trap `get` expects only
 * the names of methods. So this reads descriptors, which does not call that trap.
 */
function findLink(tokens: object | null): ExchangedLink | undefined {
  if (tokens === null) return undefined
  const ownLink = Object.getOwnPropertyDescriptor(tokens, TOKENS_LINK)?.value as ExchangedLink | undefined
  return ownLink ?? findLink(Reflect.getPrototypeOf(tokens))
}

export function readTokensLink(tokens: object | undefined): LinkedTokens {
  const link = findLink(tokens ?? null)
  return {
    sync: async () => await link?.(),
    roots: () => link?.bundle && Buffer.from(link.bundle()).toString(),
  }
}
