// The signatures of earlier releases. `tools/release/released-signatures.mjs` adds them to the published declarations.

import type { ParsedJoinToken } from '../join-token.ts'
import type { Digest } from '../ports.ts'
import type { CreatedJoinToken, JoinTokenOptions, MintJoinTokenOptions } from '../registry/mint-join-token.ts'
import type { RedeemJoinTokenOptions } from '../registry/redeem-join-token.ts'
import type { TokenEvent } from '../registry/registry-messages.ts'
import type { Redemption, TokenRecord, TokenRegistry } from '../registry/registry-state.ts'
import type { UnlockKey } from '../unlock-key.ts'

export declare function parseJoinToken(text: string): ParsedJoinToken

export declare function parseUnlockKey(text: string): UnlockKey

export declare function mintJoinToken(
  registry: TokenRegistry,
  terms: JoinTokenOptions,
  options: Omit<MintJoinTokenOptions, 'now'> & { readonly now: number },
): CreatedJoinToken & { readonly events: readonly TokenEvent[] }

export declare function redeemJoinToken(
  registry: TokenRegistry,
  token: string | Uint8Array,
  options: Omit<RedeemJoinTokenOptions, 'now'> & { readonly now: number },
): Redemption & Pick<TokenRecord, 'zone'> & { readonly events: readonly TokenEvent[] }

export declare function verifyTrustBundle(
  token: { readonly trustDigest: Uint8Array },
  bundle: Uint8Array,
  digest: Digest,
): Uint8Array<ArrayBuffer>
