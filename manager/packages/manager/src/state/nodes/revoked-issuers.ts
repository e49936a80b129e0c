import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { managerOfIntermediate } from '@leastwise/identity/certificate/intermediate-holder.ts'
import { listedIssuers, viewOf } from '@leastwise/membership/eviction/eviction-view.ts'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import type { ClusterState } from '../cluster-state.ts'

/**
 * Returns a function that is true for a revoked intermediate, and for any intermediate of a node that is no longer a
 * manager. Certificates from such an intermediate are refused.
 */
export function createRevokedIssuerCheck(
  state: () => ClusterState,
  now: () => number,
): (issuer: Certificate) => boolean {
  const isListed = listedIssuers({ readView: () => viewOf(state().evictions), now })
  const isOfManager = (issuer: Certificate): boolean => {
    const managerId = managerOfIntermediate(issuer)
    return managerId === null || nodeOf(state().membership, managerId)?.role === 'manager'
  }
  return (issuer) => isListed(issuer) || !isOfManager(issuer)
}
