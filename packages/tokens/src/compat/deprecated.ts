// `npm run generate` writes this file from parts.ts and index.ts.
import * as parts from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Decider} from `leastwise/tokens/parts`. */
  Decider,
} from '../parts.ts'

/** @deprecated Import {@link parts.EXHAUSTED_KEPT_MS} from `leastwise/tokens/parts`. */
export const EXHAUSTED_KEPT_MS: typeof parts.EXHAUSTED_KEPT_MS = parts.EXHAUSTED_KEPT_MS

export type {
  /** @deprecated Import {@link parts.JoinTokenParts} from `leastwise/tokens/parts`. */
  JoinTokenParts,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.LeakKind} from `leastwise/tokens/parts`. */
  LeakKind,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.LeakScanner} from `leastwise/tokens/parts`. */
  LeakScanner,
} from '../parts.ts'

/** @deprecated Import {@link parts.MAX_JOIN_TOKEN_CHARS} from `leastwise/tokens/parts`. */
export const MAX_JOIN_TOKEN_CHARS = 87

/** @deprecated Import {@link parts.MAX_PRUNED_AT_ONCE} from `leastwise/tokens/parts`. */
export const MAX_PRUNED_AT_ONCE = 1000

/** @deprecated Import {@link parts.MAX_TOKENS} from `leastwise/tokens/parts`. */
export const MAX_TOKENS = 16_384

/** @deprecated Import {@link parts.MAX_TOKEN_TTL_MS} from `leastwise/tokens/parts`. */
export const MAX_TOKEN_TTL_MS: typeof parts.MAX_TOKEN_TTL_MS = parts.MAX_TOKEN_TTL_MS

/** @deprecated Import {@link parts.MAX_TOKEN_USES} from `leastwise/tokens/parts`. */
export const MAX_TOKEN_USES = 1_000_000

/** @deprecated Import {@link parts.MIN_REDEMPTIONS_REMEMBERED} from `leastwise/tokens/parts`. */
export const MIN_REDEMPTIONS_REMEMBERED = 32_768

export type {
  /** @deprecated Import {@link parts.MintToken} from `leastwise/tokens/parts`. */
  MintToken,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.PruneTokens} from `leastwise/tokens/parts`. */
  PruneTokens,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RedeemToken} from `leastwise/tokens/parts`. */
  RedeemToken,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RevokeToken} from `leastwise/tokens/parts`. */
  RevokeToken,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RotateTokens} from `leastwise/tokens/parts`. */
  RotateTokens,
} from '../parts.ts'

/** @deprecated Import {@link parts.TOKEN_SECRET_BYTES} from `leastwise/tokens/parts`. */
export const TOKEN_SECRET_BYTES = 16

/** @deprecated Import {@link parts.TRUST_DIGEST_BYTES} from `leastwise/tokens/parts`. */
export const TRUST_DIGEST_BYTES = 32

export type {
  /** @deprecated Import {@link parts.TokenErrorOptions} from `leastwise/tokens/parts`. */
  TokenErrorOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.TokenHash} from `leastwise/tokens/parts`. */
  TokenHash,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.TokenMinted} from `leastwise/tokens/parts`. */
  TokenMinted,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.TokenRedeemed} from `leastwise/tokens/parts`. */
  TokenRedeemed,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.TokenRevoked} from `leastwise/tokens/parts`. */
  TokenRevoked,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.TokenState} from `leastwise/tokens/parts`. */
  TokenState,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.TokenTerms} from `leastwise/tokens/parts`. */
  TokenTerms,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.TokensPruned} from `leastwise/tokens/parts`. */
  TokensPruned,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.TokensRetired} from `leastwise/tokens/parts`. */
  TokensRetired,
} from '../parts.ts'

/** @deprecated Import {@link parts.UNLOCK_KEY_BYTES} from `leastwise/tokens/parts`. */
export const UNLOCK_KEY_BYTES = 32

/** @deprecated Import {@link parts.createJoinToken} from `leastwise/tokens/parts`. */
export const createJoinToken: typeof parts.createJoinToken = parts.createJoinToken

/** @deprecated Import {@link parts.createLeakScanner} from `leastwise/tokens/parts`. */
export const createLeakScanner: typeof parts.createLeakScanner = parts.createLeakScanner

/** @deprecated Import {@link parts.createTokenSecret} from `leastwise/tokens/parts`. */
export const createTokenSecret: typeof parts.createTokenSecret = parts.createTokenSecret

/** @deprecated Import {@link parts.findToken} from `leastwise/tokens/parts`. */
export const findToken: typeof parts.findToken = parts.findToken

/** @deprecated Import {@link parts.formatJoinToken} from `leastwise/tokens/parts`. */
export const formatJoinToken: typeof parts.formatJoinToken = parts.formatJoinToken

/** @deprecated Import {@link parts.hashPublicKey} from `leastwise/tokens/parts`. */
export const hashPublicKey: typeof parts.hashPublicKey = parts.hashPublicKey

/** @deprecated Import {@link parts.hashTokenSecret} from `leastwise/tokens/parts`. */
export const hashTokenSecret: typeof parts.hashTokenSecret = parts.hashTokenSecret

/** @deprecated Import {@link parts.listTokens} from `leastwise/tokens/parts`. */
export const listTokens: typeof parts.listTokens = parts.listTokens

/** @deprecated Import {@link parts.parseId} from `leastwise/tokens/parts`. */
export const parseId: typeof parts.parseId = parts.parseId

/** @deprecated Import {@link parts.redemptionOf} from `leastwise/tokens/parts`. */
export const redemptionOf: typeof parts.redemptionOf = parts.redemptionOf

/** @deprecated Import {@link parts.trustDigestOf} from `leastwise/tokens/parts`. */
export const trustDigestOf: typeof parts.trustDigestOf = parts.trustDigestOf
