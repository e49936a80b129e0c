import { systemDigest, systemRandom } from '@leastwise/base/node/crypto.ts'
import type { NewTokenAnswer } from '@leastwise/contract'
import type { Zone } from '@leastwise/identity/certificate/names/zone.ts'
import { createId } from '@leastwise/tokens/id.ts'
import { createJoinToken } from '@leastwise/tokens/join-token.ts'
import type { Role } from '@leastwise/tokens/registry/state.ts'
import { hashTokenSecret } from '@leastwise/tokens/token-hash.ts'
import { trustDigestOf } from '@leastwise/tokens/trust-digest.ts'
import type { ClusterCommand } from '../state/cluster-state.ts'

export interface TokenRequest {
  readonly role: Role
  readonly ttlMs: number | null
  readonly maxUses: number | null
  /** The zone of the nodes that join with the token. By default these nodes have no zone. */
  readonly zone?: Zone
  /** Makes the nodes that join with the token temporary. */
  readonly removeAfterMs?: number
  /** If null, the older tokens of the role stay valid. Otherwise they expire after this many milliseconds. */
  readonly overlapMs: number | null
}

/**
 * Creates a join token. Returns a command that stores only the token's hash, and the answer for the operator. Only that
 * answer contains the token.
 */
export function prepareJoinToken(
  trustBundle: Uint8Array,
  { role, ttlMs, maxUses, overlapMs, ...forNodes }: TokenRequest,
  now: number,
): { readonly order: ClusterCommand; readonly answer: NewTokenAnswer } {
  const made = createJoinToken({ trustDigest: trustDigestOf(trustBundle, systemDigest), random: systemRandom })
  const id = createId(systemRandom)
  const terms = { id, role, secretHash: hashTokenSecret(made.secret, systemDigest), now, ttlMs, maxUses, ...forNodes }
  return {
    order: {
      part: 'tokens',
      command: overlapMs === null ? { type: 'mint', ...terms } : { type: 'rotate', ...terms, overlapMs },
    },
    answer: {
      id,
      role,
      token: made.token,
      expiresAt: ttlMs === null ? null : now + ttlMs,
      maxUses,
      ...forNodes,
    },
  }
}
