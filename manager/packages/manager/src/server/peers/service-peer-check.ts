import type { PeerIdentity } from '@leastwise/identity/verifying/verify-peer.ts'
import { duplicatedPeerError } from '@leastwise/peer'
import { isBlocked } from '../../nodes/approval-reason.ts'
import type { LogLagMonitor } from '../../nodes/eviction/log-lag.ts'
import type { ClusterStore } from '../../state/store.ts'

/**
 * The checks that each peer of the application passes, with a proof or with mutual TLS. The node protocol refuses a
 * duplicated node by itself, with its own code.
 *
 * @throws IdentityError `EVICTIONS_STALE`, `PEER_DUPLICATED`
 */
export function checkServicePeer(
  { logLag, store }: { readonly logLag: Pick<LogLagMonitor, 'check'>; readonly store: ClusterStore },
  { nodeId }: PeerIdentity,
): void {
  logLag.check()
  if (isBlocked(store.state(), nodeId)) throw duplicatedPeerError()
}
