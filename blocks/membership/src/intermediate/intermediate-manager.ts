import { type Certificate, withFields } from '@leastwise/identity/certificate/certificate.ts'
import { holderOf } from '@leastwise/identity/certificate/name.ts'
import { isNodeId, type NodeId } from '@leastwise/identity/certificate/node-identity.ts'
import { isEvicted, type Membership } from '../membership/membership-state.ts'
import { INTERMEDIATE_UNIT } from './intermediate-profile.ts'

/** Returns the id of the manager to which an intermediate CA was issued. Returns `null` for any other certificate. */
export function managerOfIntermediate(intermediate: Certificate): NodeId | null {
  const { isCa, subject } = withFields(intermediate)
  const holder = isCa ? holderOf(subject) : null
  return holder?.unit === INTERMEDIATE_UNIT && isNodeId(holder.common) ? holder.common : null
}

/**
 * Returns a function for the option `isRevokedIssuer` of a verification. It reports an intermediate as revoked if its
 * manager is evicted. The certificates that this manager has issued are then refused, and their nodes need new ones
 * from another manager.
 *
 * @param readState - Returns the current membership. It is called for each manager's intermediate in a chain.
 */
export const ofEvictedManager =
  (readState: () => Membership): ((issuer: Certificate) => boolean) =>
  (issuer) => {
    const managerId = managerOfIntermediate(issuer)
    return managerId !== null && isEvicted(readState(), managerId)
  }
