import {
  type Certificate,
  EVICTION_MARGIN_MS,
  type Eviction,
  IdentityError,
  listNodes,
  managerOfIntermediate,
  type NodeId,
  nodeOf,
  parseCertificateChain,
} from '@leastwise/identity'
import type { ClusterCommand, ClusterState } from './cluster-state.ts'
import type { ClusterStore } from './store.ts'

const SECOND_MS = 1000
const PEM_BEGIN_MARKER = '-----BEGIN'

/**
 * Parses certificates, and returns an empty list for invalid PEM. A manager must not be able to block its own removal
 * by writing an invalid certificate into the log.
 */
function parseIssuers(pem: string): readonly Certificate[] {
  try {
    return parseCertificateChain(pem)
  } catch (error) {
    if (error instanceof IdentityError) return []
    throw error
  }
}

/**
 * Returns the nodes whose certificate was issued by an intermediate of the given manager. Certificates from the
 * intermediate with the serial number `kept` are not counted.
 */
function listNodesCertifiedByManager(
  { membership }: ClusterState,
  managerId: string,
  kept: string | null,
): readonly NodeId[] {
  // Results are cached by issuer, because thousands of nodes share few issuers. The PEM after the leaf certificate is
  // the same string for all nodes of one issuer.
  const known = new Map<string, boolean>()
  const isBelow = (above: string): boolean => {
    const seen = known.get(above)
    if (seen !== undefined) return seen
    const found = parseIssuers(above).some(
      (issuer) => managerOfIntermediate(issuer) === managerId && issuer.serial !== kept,
    )
    known.set(above, found)
    return found
  }
  return listNodes(membership)
    .filter(({ certificate }) => {
      const second = certificate?.indexOf(PEM_BEGIN_MARKER, PEM_BEGIN_MARKER.length) ?? -1
      return second >= 0 && isBelow(certificate?.slice(second) ?? '')
    })
    .map(({ nodeId }) => nodeId)
}

/**
 * The maximum number of nodes that one log entry asks to renew their certificates. The events for more nodes might
 * exceed the entry size limit of etcd.
 */
const NODES_PER_LOG_ENTRY = 1000

/**
 * Whether a node may have issued certificates. Only a current or former manager can have done so. This check avoids a
 * scan of all nodes for each removed worker, and many workers may be removed at once.
 */
function isPossibleCertificateIssuer({ membership }: ClusterState, nodeId: string): boolean {
  const node = nodeOf(membership, nodeId)
  return node?.role !== 'worker' || node.roleEpoch > 0
}

/**
 * Requests a certificate renewal from the nodes whose certificates were issued by a manager's intermediates. The
 * requests are committed in batches. Call this function before {@link withdrawIntermediates}, so that the single log
 * entry for the withdrawal stays small, regardless of the number of nodes.
 */
export async function requestRenewalOfIssuedCertificates(
  store: ClusterStore,
  managerId: string,
  now: number,
  kept: string | null = null,
): Promise<void> {
  if (!isPossibleCertificateIssuer(store.state(), managerId)) return
  const below = listNodesCertifiedByManager(store.state(), managerId, kept).filter((nodeId) => nodeId !== managerId)
  for (let at = NODES_PER_LOG_ENTRY; at < below.length; at += NODES_PER_LOG_ENTRY)
    await store.commit(({ membership }) =>
      below
        .slice(at, at + NODES_PER_LOG_ENTRY)
        .filter((nodeId) => nodeOf(membership, nodeId) !== null)
        .map((nodeId) => ({ part: 'membership', command: { type: 'request-renewal', nodeId, now } })),
    )
}

/**
 * Returns the commands that revoke a former manager's intermediates by serial number. The commands also ask the nodes
 * with certificates from those intermediates to renew. Commit the commands before the manager is removed from the
 * membership.
 *
 * @param kept - Serial number of the one intermediate that the manager keeps. Without `kept`, the manager no longer
 * issues certificates.
 */
export function withdrawIntermediates(
  state: ClusterState,
  managerId: string,
  now: number,
  kept: string | null = null,
): readonly ClusterCommand[] {
  if (!isPossibleCertificateIssuer(state, managerId)) return []
  const at = Math.floor(now / SECOND_MS) * SECOND_MS
  const evictions = (state.issuers.get(managerId)?.issued ?? [])
    .filter(({ serial, notAfter }) => notAfter >= now && serial !== kept)
    .map(
      ({ serial, notAfter }): Eviction => ({
        kind: 'certificate',
        serial,
        issuerKeyId: null,
        reason: 'privilege-withdrawn',
        at,
        until: Math.ceil((notAfter + EVICTION_MARGIN_MS) / SECOND_MS) * SECOND_MS,
      }),
    )
  return [
    ...(evictions.length === 0 ? [] : [{ part: 'evictions', command: { type: 'add', evictions } } as const]),
    ...(kept === null ? [{ part: 'issuers', command: { type: 'forget', managerId } } as const] : []),
    ...listNodesCertifiedByManager(state, managerId, kept)
      .filter((nodeId) => nodeId !== managerId)
      .map((nodeId): ClusterCommand => ({ part: 'membership', command: { type: 'request-renewal', nodeId, now } })),
  ]
}
