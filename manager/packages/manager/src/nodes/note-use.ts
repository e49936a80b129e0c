import type { PeerIdentity } from '@leastwise/identity/verifying/verify-peer.ts'
import { membership } from '@leastwise/membership/membership/membership.ts'
import type { ClusterCommand } from '../state/cluster-state.ts'
import type { ClusterStore } from '../state/store.ts'

/**
 * Stops accepting a node's earlier certificates when the node connects with its newest one. Until that connection, the
 * node may have lost the answer to its renewal, and may still need the previous certificate.
 *
 * If the write fails, the earlier certificates are accepted until the node connects again.
 */
export function recordUseOfNewestCertificate(store: ClusterStore, peer: PeerIdentity): void {
  const command = { type: 'use-certificate', nodeId: peer.nodeId, certificate: peer } as const
  // Most connections do not change the membership, and need no commit.
  if (membership.decide(store.state().membership, command).length === 0) return
  store.commit((): readonly ClusterCommand[] => [{ part: 'membership', command }]).catch(() => undefined)
}
