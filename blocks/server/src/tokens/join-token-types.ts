// The public types of `openJoinTokens`: its options and its result.

import type { BlockMethods, BlockOptions, WithStorage } from '@leastwise/storage/block/open-block.ts'
import type { CreatedJoinToken, JoinTokenOptions } from '@leastwise/tokens/registry/mint-join-token.ts'
import type { Redemption, TokenRecord } from '@leastwise/tokens/registry/state.ts'

/** The form of {@link OpenJoinTokensOptions} with a directory and a fixed trust bundle. */
export interface JoinTokensOptions extends BlockOptions {
  /** The root certificates in PEM, such as `ca.trustBundle`. Each token contains their digest. */
  readonly trustBundle: string | Uint8Array
}

/** Options of {@link openJoinTokens}, with `directory` or `store`. */
export type OpenJoinTokensOptions = WithStorage<Omit<JoinTokensOptions, 'trustBundle'>> & {
  /**
   * The root certificates in PEM, or a function that returns them. Each token contains their digest, by which a joining
   * node recognizes your server. Give `() => ca.trustBundle`, so that new tokens follow a root rotation.
   */
  readonly trustBundle: string | Uint8Array | (() => string | Uint8Array)
}

export type { CreatedJoinToken, JoinTokenOptions }

/**
 * Creates, redeems and revokes the join tokens of one directory or store. Each change is durable when its
 * promise resolves.
 */
export interface JoinTokens extends BlockMethods {
  /**
   * Creates a join token, by default for one node and one hour. Only the result has the token's text, because the state
   * keeps just a hash of it.
   *
   * @throws TokenError `LIFETIME_OUT_OF_RANGE`, `USES_OUT_OF_RANGE`, `TOKEN_LIMIT`.
   */
  readonly create: (options: JoinTokenOptions) => Promise<CreatedJoinToken>
  /**
   * Creates a token as `create` does, and revokes all other tokens of that role, whatever their zone. With `overlapMs`,
   * the other tokens keep working for that long.
   */
  readonly rotate: (options: JoinTokenOptions & { readonly overlapMs?: number }) => Promise<CreatedJoinToken>
  /**
   * Checks a token, and counts one use of it. Returns the second argument for `ca.sign`: the token's role and zone, and
   * a new node id. `serveHttps` calls this method for you.
   *
   * With your own transport, repeat the call with the same `csr` after `ca.sign`, before you send the certificate. That
   * call fails if the token was revoked in between.
   *
   * @param options - `csr` is the CSR that you are about to sign. The same token with the same request gives the same
   *   result again and costs no use. So a node can repeat a join whose answer was lost.
   * @throws TokenError `TOKEN_MALFORMED`, `TOKEN_UNKNOWN`, `TOKEN_EXPIRED`, `TOKEN_EXHAUSTED`, `TOKEN_REVOKED`, or
   *   `CA_DIGEST_MISMATCH` for a token of another CA. If `csr` is the renewal of an expired node, `ca.sign` refuses
   *   that result. All such requests for one key cost one use together.
   */
  readonly redeem: (
    token: string | Uint8Array,
    options?: { readonly csr?: string | Uint8Array },
  ) => Promise<Redemption & Pick<TokenRecord, 'zone'>>
  /**
   * Revokes the token with this id. A join that still waits for its certificate at `serveHttps` fails too. Nodes that
   * have already joined stay in the cluster until you call `ca.evict`.
   *
   * @throws TokenError `TOKEN_UNKNOWN`, `ID_MALFORMED`.
   */
  readonly revoke: (id: string) => Promise<void>
  /**
   * Returns the tokens without their secrets, the oldest first. A token for another trust bundle, such as the one
   * before a root rotation, has the state `revoked`. A revoked token stays in the list for a week.
   */
  readonly list: () => readonly TokenRecord[]
}
