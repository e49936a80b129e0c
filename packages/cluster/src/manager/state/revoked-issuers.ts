import { type Certificate, listedIssuers, managerOfIntermediate, nodeOf, viewOf } from '@leastwise/identity'
import type { ClusterState } from './cluster-state.ts'

/** True for an intermediate that was withdrawn, and for any of somebody who is no manager now: what it issued is refused from then on. */
export function revokedIssuers(state: () => ClusterState, now: () => number): (issuer: Certificate) => boolean {
  const isListed = listedIssuers({ readView: () => viewOf(state().evictions), now })
  const isOfManager = (issuer: Certificate): boolean => {
    const managerId = managerOfIntermediate(issuer)
    return managerId === null || nodeOf(state().membership, managerId)?.role === 'manager'
  }
  return (issuer) => isListed(issuer) || !isOfManager(issuer)
}
