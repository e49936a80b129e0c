// `npm run generate` writes this file from parts.ts and index.ts.
import * as parts from './parts.ts'

export type { Decider } from './parts.ts'
export type { JoinTokenParts } from './parts.ts'
export type { LeakKind } from './parts.ts'
export type { LeakScanner } from './parts.ts'
export type { MintToken } from './parts.ts'
export type { PruneTokens } from './parts.ts'
export type { RedeemToken } from './parts.ts'
export type { Redemption } from './parts.ts'
export type { RevokeToken } from './parts.ts'
export type { RotateTokens } from './parts.ts'
export type { TokenCommand } from './parts.ts'
export type { TokenErrorOptions } from './parts.ts'
export type { TokenEvent } from './parts.ts'
export type { TokenHash } from './parts.ts'
export type { TokenMinted } from './parts.ts'
export type { TokenRecord } from './parts.ts'
export type { TokenRedeemed } from './parts.ts'
export type { TokenRegistry } from './parts.ts'
export type { TokenRevoked } from './parts.ts'
export type { TokenState } from './parts.ts'
export type { TokenTerms } from './parts.ts'
export type { TokensPruned } from './parts.ts'
export type { TokensRetired } from './parts.ts'

/** @deprecated Import it from `leastwise/tokens/parts`. */
export const EXHAUSTED_KEPT_MS: typeof parts.EXHAUSTED_KEPT_MS = parts.EXHAUSTED_KEPT_MS

/** @deprecated Import it from `leastwise/tokens/parts`. */
export const MAX_JOIN_TOKEN_CHARS = 87

/** @deprecated Import it from `leastwise/tokens/parts`. */
export const MAX_PRUNED_AT_ONCE = 1000

/** @deprecated Import it from `leastwise/tokens/parts`. */
export const MAX_TOKENS = 16_384

/** @deprecated Import it from `leastwise/tokens/parts`. */
export const MAX_TOKEN_TTL_MS: typeof parts.MAX_TOKEN_TTL_MS = parts.MAX_TOKEN_TTL_MS

/** @deprecated Import it from `leastwise/tokens/parts`. */
export const MAX_TOKEN_USES = 1_000_000

/** @deprecated Import it from `leastwise/tokens/parts`. */
export const MIN_REDEMPTIONS_REMEMBERED = 32_768

/** @deprecated Import it from `leastwise/tokens/parts`. */
export const TOKEN_SECRET_BYTES = 16

/** @deprecated Import it from `leastwise/tokens/parts`. */
export const TRUST_DIGEST_BYTES = 32

/** @deprecated Import it from `leastwise/tokens/parts`. */
export const UNLOCK_KEY_BYTES = 32

/** @deprecated Import it from `leastwise/tokens/parts`. */
export const createJoinToken: typeof parts.createJoinToken = parts.createJoinToken

/** @deprecated Import it from `leastwise/tokens/parts`. */
export const createLeakScanner: typeof parts.createLeakScanner = parts.createLeakScanner

/** @deprecated Import it from `leastwise/tokens/parts`. */
export const createTokenSecret: typeof parts.createTokenSecret = parts.createTokenSecret

/** @deprecated Import it from `leastwise/tokens/parts`. */
export const findToken: typeof parts.findToken = parts.findToken

/** @deprecated Import it from `leastwise/tokens/parts`. */
export const formatJoinToken: typeof parts.formatJoinToken = parts.formatJoinToken

/** @deprecated Import it from `leastwise/tokens/parts`. */
export const hashPublicKey: typeof parts.hashPublicKey = parts.hashPublicKey

/** @deprecated Import it from `leastwise/tokens/parts`. */
export const hashTokenSecret: typeof parts.hashTokenSecret = parts.hashTokenSecret

/** @deprecated Import it from `leastwise/tokens/parts`. */
export const listTokens: typeof parts.listTokens = parts.listTokens

/** @deprecated Import it from `leastwise/tokens/parts`. */
export const parseId: typeof parts.parseId = parts.parseId

/** @deprecated Import it from `leastwise/tokens/parts`. */
export const redemptionOf: typeof parts.redemptionOf = parts.redemptionOf

/** @deprecated Import it from `leastwise/tokens/parts`. */
export const tokenRegistry: typeof parts.tokenRegistry = parts.tokenRegistry

/** @deprecated Import it from `leastwise/tokens/parts`. */
export const trustDigestOf: typeof parts.trustDigestOf = parts.trustDigestOf

/** @deprecated Import it from `leastwise/tokens/parts`. */
export const verifyTrustBundle: typeof parts.verifyTrustBundle = parts.verifyTrustBundle
