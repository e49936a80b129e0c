// The names of `index.ts`, and the lower parts for applications that keep their own state.

export type { TokenErrorOptions } from './errors.ts'
export type { LeakKind } from './extras/leak-scanner/leak-shape.ts'
export * from './index.ts'
export { createJoinToken, type JoinTokenParts } from './join-token.ts'
export type { TokenMinted, TokenRedeemed, TokenRevoked, TokensPruned, TokensRetired } from './registry/events.ts'
export type { MintToken, PruneTokens, RedeemToken, RevokeToken, RotateTokens, TokenTerms } from './registry/registry.ts'
export { findToken, redemptionOf, type TokenState } from './registry/state.ts'
export { hashPublicKey, hashTokenSecret, type TokenHash } from './token-hash.ts'
export { trustDigestOf } from './trust-digest.ts'
