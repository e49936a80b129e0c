import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import type { ClusterCommand, ClusterState } from '../cluster-state.ts'
import { listIntermediateEvictions, listNodesCertifiedByManager } from '../parts/identity/intermediates.ts'
import type { ClusterStore } from '../store.ts'

/**
 * The maximum number of nodes that one log entry asks to renew their certificates. The events for more nodes might
 * exceed the entry size limit of etcd.
 */
const NODES_PER_LOG_ENTRY = 1000

/**
 * Requests a certificate renewal from the nodes whose certificates were issued by a manager's intermediates. The
 * requests are committed in batches. Call this function before the intermediates are revoked, so that the single log
 * entry for the revocation stays small, regardless of the number of nodes.
 */
export async function requestRenewalOfIssuedCertificates(
  store: ClusterStore,
  managerId: string,
  now: number,
  kept: string | null = null,
): Promise<void> {
  const below = listNodesCertifiedByManager(store.state().membership, managerId, kept)
  for (let at = NODES_PER_LOG_ENTRY; at < below.length; at += NODES_PER_LOG_ENTRY)
    await store.commit(({ membership }) =>
      below
        .slice(at, at + NODES_PER_LOG_ENTRY)
        .filter((nodeId) => nodeOf(membership, nodeId) !== null)
        .map((nodeId) => ({ part: 'membership', command: { type: 'request-renewal', nodeId, now } })),
    )
}

/**
 * Returns the commands that revoke all intermediates of a manager but one. The commands also ask the nodes with
 * certificates from those intermediates to renew.
 *
 * @param kept - Serial number of the intermediate that the manager keeps.
 */
export const withdrawIntermediates = (
  { issuers, membership }: ClusterState,
  managerId: string,
  now: number,
  kept: string,
): readonly ClusterCommand[] => [
  { part: 'evictions', command: { type: 'add', evictions: listIntermediateEvictions(issuers, managerId, now, kept) } },
  ...listNodesCertifiedByManager(membership, managerId, kept).map(
    (nodeId): ClusterCommand => ({ part: 'membership', command: { type: 'request-renewal', nodeId, now } }),
  ),
]
