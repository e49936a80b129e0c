/**
 * The maximum number of tokens in a registry, including invalid tokens that are not pruned yet. It allows one token for
 * each of 10,000 machines, and 50% more. The limit bounds the state in each manager and each snapshot.
 */
// Limit: join tokens. Beyond it: `TOKEN_LIMIT`.
export const MAX_TOKENS = 16_384

/**
 * The maximum lifetime of a join token, and the maximum overlap of a rotation: 366 days in ms. A token that never
 * expires needs an explicit `null`, so a mistyped number cannot create one.
 */
// Limit: lifetime of a join token. Allowed: `MAX_TOKEN_TTL_MS`, or no limit. Beyond it: `LIFETIME_OUT_OF_RANGE`.
export const MAX_TOKEN_TTL_MS: number = 366 * 24 * 60 * 60 * 1000

/**
 * The maximum number of uses of a join token. It is far above the size of any cluster. For unlimited uses, give `null`.
 */
// Limit: uses of a join token. Allowed: `MAX_TOKEN_USES`, or no limit. Beyond it: `USES_OUT_OF_RANGE`.
export const MAX_TOKEN_USES = 1_000_000

/**
 * The token registry remembers at least this many redemptions (uses of a join token), and at most twice as many. A node
 * that repeats a remembered redemption gets the same answer, and spends no further use of the token.
 *
 * The minimum is three times the redemptions of 10,000 nodes that all join at once. Without a limit, the holder of a
 * token could fill the managers' memory.
 */
export const MIN_REDEMPTIONS_REMEMBERED = 32_768

/**
 * How long `prune` keeps a token after its last allowed use: 24 hours in ms. During this time, a node that lost the
 * answer to its join can repeat the request.
 */
export const EXHAUSTED_KEPT_MS: number = 24 * 60 * 60 * 1000

/**
 * The maximum number of tokens that one `prune` command removes. This keeps its event below 32 KiB. Repeat the command
 * until it returns no event.
 */
export const MAX_PRUNED_AT_ONCE = 1000
