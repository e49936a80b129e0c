// Checks the role and the zone that an application requires of a client in `identity.peerOf(request, wanted)`.

import { checkOptions } from '@leastwise/base'
import type { Role } from '../../../certificate/node-identity.ts'
import { IdentityError } from '../../../errors.ts'
import { checkRole, checkZone } from '../../../helpers/argument-checks.ts'
import { type Authorizer, allowRoles } from '../../../verifying/authorizer.ts'
import { TYPES } from '../given-files.ts'

/** The role and the zone that a server requires of its client. */
interface WantedPeer {
  readonly role?: Role
  readonly zone?: string
}

/**
 * Returns the check of `identity.peerOf`. It refuses `{}`, and a field that is `undefined` by mistake. Otherwise each
 * node would pass.
 */
export function allowPeer(wanted: Role | WantedPeer): Authorizer {
  if (typeof wanted !== 'object') return allowRoles(wanted)
  const { role, zone } = checkOptions('identity.peerOf', wanted, { role: 'anything?', zone: 'anything?' }, TYPES)
  // The role may be left out only if a zone is given.
  if ('role' in wanted || !('zone' in wanted)) checkRole('role', role)
  if ('zone' in wanted) checkZone('zone', zone)
  return (peer) => {
    if (role !== undefined) allowRoles(role)(peer)
    if (zone !== undefined && peer.zone !== zone)
      throw new IdentityError(
        'PEER_WRONG_ZONE',
        `only nodes of the zone ${zone} are allowed; join with a token for that zone`,
      )
  }
}
