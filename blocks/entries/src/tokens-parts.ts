// The names of `index.ts`, and the lower parts for applications that keep their own state.

export * from '@leastwise/tokens'
export type { TokenErrorOptions } from '@leastwise/tokens/errors.ts'
export { createJoinToken, type JoinTokenParts } from '@leastwise/tokens/join-token.ts'
export type { LeakKind } from '@leastwise/tokens/leaks/leak-shape.ts'
export type {
  TokenMinted,
  TokenRedeemed,
  TokenRevoked,
  TokensPruned,
  TokensRetired,
} from '@leastwise/tokens/registry/events.ts'
export type {
  MintToken,
  PruneTokens,
  RedeemToken,
  RevokeToken,
  RotateTokens,
  TokenTerms,
} from '@leastwise/tokens/registry/registry.ts'
export { findToken, redemptionOf, type TokenState } from '@leastwise/tokens/registry/state.ts'
export { hashPublicKey, hashTokenSecret, type TokenHash } from '@leastwise/tokens/token-hash.ts'
export { trustDigestOf } from '@leastwise/tokens/trust-digest.ts'
