/** Every code that this package gives; `docs/reference/errors.md` explains each. */
export const TOKEN_ERROR_CODES = [
  // The text is not a join token. Cause: A part is missing, or it is another text. Remedy: Copy the whole token as it was printed.
  'TOKEN_MALFORMED',
  // The join token has a version other than 1 and 2. Cause: The cluster runs a later release than this node. Remedy: Update this node.
  'TOKEN_UNSUPPORTED_VERSION',
  // The cluster has no token with this secret or id. Cause: The token is of another cluster, or ended long ago and was forgotten. Remedy: Make a new token. `token ls` shows the ids.
  'TOKEN_UNKNOWN',
  // The lifetime of the join token has ended. Cause: It was kept too long, or it was replaced by `token rotate`. Remedy: Make a new token.
  'TOKEN_EXPIRED',
  // The join token was used as often as it may be. Cause: More machines joined than it was made for. Remedy: Make a new token. See whether all nodes that joined are yours.
  'TOKEN_EXHAUSTED',
  // The join token was revoked. Cause: An old token is in a script or an image. Remedy: Put a current token there.
  'TOKEN_REVOKED',
  // A token with this id or secret is registered already. Cause: The host used an id or a secret twice. Remedy: Draw a fresh one.
  'TOKEN_EXISTS',
  // 16,384 join tokens are valid at the same time. Cause: A script makes tokens without a lifetime. Remedy: Revoke some, and give new ones a lifetime.
  'TOKEN_LIMIT',
  // The join token was made for another trust bundle than the manager sends. Cause: The cluster has replaced its root,
  // the address belongs to another cluster, or another server answers in the manager's place. Remedy: Check the address
  // and get a new token. If the root was not replaced, suspect the network.
  'CA_DIGEST_MISMATCH',
  // The text is not an unlock key. Cause: A part is missing, or it was retyped. Remedy: Copy the whole key as it was printed.
  'UNLOCK_KEY_MALFORMED',
  // The unlock key has a version other than 1. Cause: A later release made it. Remedy: Use that release.
  'UNLOCK_KEY_UNSUPPORTED_VERSION',
  // The text is not an id. Cause: A name or a part of the id was given. Remedy: Copy the whole id.
  'ID_MALFORMED',
  // A token lives from 1 ms to 366 days. The former one stays valid for at most as long after a rotation. Cause: The number is in another unit. Remedy: Choose a time in this range, or leave it out.
  'LIFETIME_OUT_OF_RANGE',
  // A token is for 1 to 1,000,000 nodes. Cause: A typing error. Remedy: Choose a number in this range, or leave it out.
  'USES_OUT_OF_RANGE',
] as const

/** Every way in which this package refuses. */
export type TokenErrorCode = (typeof TOKEN_ERROR_CODES)[number]

/** The public facts that a {@link TokenError} may carry beside its cause. */
export interface TokenErrorOptions extends ErrorOptions {
  readonly tokenId?: string
  readonly expectedDigest?: string
  readonly seenDigest?: string
}

/**
 * A refusal of this package: of a text that does not parse, or a token that may not be used.
 *
 * Message and fields never hold a token, a secret, a key or any part of the refused input. Tell errors apart by `code`,
 * which also works when two copies of this package are loaded.
 */
export class TokenError extends Error {
  override readonly name = 'TokenError'
  readonly code: TokenErrorCode
  /** The id of the registry's token that was refused; `null` where none is concerned. Ids are public. */
  readonly tokenId: string | null
  /** With `CA_DIGEST_MISMATCH`: the digest that the join token carries, in hex. Digests are public. */
  readonly expectedDigest: string | null
  /** With `CA_DIGEST_MISMATCH`: the digest of the trust bundle that was received, in hex. */
  readonly seenDigest: string | null

  constructor(code: TokenErrorCode, message: string, options: TokenErrorOptions = {}) {
    super(message, options)
    this.code = code
    this.tokenId = options.tokenId ?? null
    this.expectedDigest = options.expectedDigest ?? null
    this.seenDigest = options.seenDigest ?? null
  }
}
