import { membership, type PeerIdentity } from '@leastwise/identity'
import type { ClusterCommand } from '../state/cluster-state.ts'
import type { Store } from '../state/store.ts'

/**
 * Ends the earlier certificates of a node that comes with its newest one. Until then it may have lost the answer, and needs the one before.
 *
 * When that cannot be written, the earlier ones count until the node comes again.
 */
export function noteUse(store: Store, peer: PeerIdentity): void {
  const command = { type: 'use-certificate', nodeId: peer.nodeId, certificate: peer } as const
  // Most connections change nothing.
  if (membership.decide(store.state().membership, command).length === 0) return
  store.commit((): readonly ClusterCommand[] => [{ part: 'membership', command }]).catch(() => undefined)
}
