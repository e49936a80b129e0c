// Counts one use of a token for a request, and returns its grant. `identify-request.ts` decides under which hash a
// request counts.

import { grantOf } from '@leastwise/tokens/registry/redeem-join-token.ts'
import { tokenRegistry } from '@leastwise/tokens/registry/registry.ts'
import { redemptionOf, type TokenRegistry } from '@leastwise/tokens/registry/state.ts'
import type { TokenHash } from '@leastwise/tokens/token-hash.ts'
import { type IdentifiedRequest, withUnusableId } from './identify-request.ts'

export interface WantedUse {
  readonly secretHash: TokenHash
  readonly request: IdentifiedRequest
  /** The id that the node gets, unless the request is a repeat. */
  readonly nodeId: string
  readonly now: number
}

interface DecidedUse {
  readonly events: ReturnType<typeof tokenRegistry.decide>
  /** The hash under which the use is recorded. */
  readonly requestHash: string
}

/** Must run inside the commit, because another process may record a hash of the same request first. */
export function decideUse(registry: TokenRegistry, { secretHash, request, nodeId, now }: WantedUse): DecidedUse {
  const isRecorded = (hash: string): boolean => redemptionOf(registry, secretHash, hash, now) !== null
  const requestHash = request.hashFor(isRecorded)
  // The registry calls each hash of a request `publicKeyHash`, also that of its text.
  const events = tokenRegistry.decide(registry, { type: 'redeem', secretHash, publicKeyHash: requestHash, nodeId, now })
  return { events, requestHash }
}

/** Returns the node id, the role and the zone of a use that `registry` has recorded. */
export function grantOfUse(
  { registry, requestHash }: { readonly registry: TokenRegistry; readonly requestHash: string },
  { secretHash, request, now }: WantedUse,
): ReturnType<typeof grantOf> {
  const grant = grantOf(registry, secretHash, requestHash, now)
  // A renewing machine has an id already. So its new id gets a prefix, for which `ca.sign` refuses to sign it.
  return request.isRenewal ? withUnusableId(grant) : grant
}
