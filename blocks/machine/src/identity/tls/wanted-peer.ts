// Reads the role and the zone that an application requires of a client in `identity.peerOf(request, wanted)`.

import { checkArgument, checkNoSurplusArgument, limit, type Rules, readOptions } from '@leastwise/base'
import { ROLE, ZONE } from '@leastwise/identity/certificate/option-rules.ts'
import type { PeerLimits } from '@leastwise/identity/verifying/peer-limits.ts'

const CALL = 'identity.peerOf'

type WantedPeer = Pick<PeerLimits, 'role' | 'zone'>

const WANTED_PEER_RULES: Rules<WantedPeer> = { role: limit(ROLE), zone: limit(ZONE) }

/** Only an omitted argument lets each node pass. `undefined` and `{}` are refused, because a limit was lost there. */
export function readWantedPeer(argumentsAfterRequest: readonly unknown[]): WantedPeer {
  const [wanted, ...surplus] = argumentsAfterRequest
  // As a callback of `map`, the call gets an index and the list.
  const isCalledByMap = typeof wanted === 'number' && Array.isArray(surplus[0])
  if (argumentsAfterRequest.length === 0 || isCalledByMap) return {}
  checkNoSurplusArgument(CALL, surplus)
  const isRoleAlone = typeof wanted !== 'object'
  const wantedPeer = readOptions(CALL, (isRoleAlone ? { role: wanted } : wanted) as WantedPeer, WANTED_PEER_RULES)
  if (wantedPeer.zone === undefined) checkArgument(CALL, 'role', wantedPeer.role, ROLE)
  return wantedPeer
}
