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
import type { Store } from './store.ts'

const SECOND_MS = 1000
const BEGIN = '-----BEGIN'

/** Whatever a manager wrote into the log as a certificate, it must not keep itself from being removed by it. */
function issuersIn(pem: string): readonly Certificate[] {
  try {
    return parseCertificateChain(pem)
  } catch (error) {
    if (error instanceof IdentityError) return []
    throw error
  }
}

/** The nodes whose certificate this manager has issued from an intermediate of its own, and not from `kept`. */
function nodesBelow({ membership }: ClusterState, managerId: string, kept: string | null): readonly NodeId[] {
  // Thousands of nodes have few issuers, and what follows the leaf is the same text for all of one.
  const known = new Map<string, boolean>()
  const isBelow = (above: string): boolean => {
    const seen = known.get(above)
    if (seen !== undefined) return seen
    const found = issuersIn(above).some(
      (issuer) => managerOfIntermediate(issuer) === managerId && issuer.serial !== kept,
    )
    known.set(above, found)
    return found
  }
  return listNodes(membership)
    .filter(({ certificate }) => {
      const second = certificate?.indexOf(BEGIN, BEGIN.length) ?? -1
      return second >= 0 && isBelow(certificate?.slice(second) ?? '')
    })
    .map(({ nodeId }) => nodeId)
}

/** What is written of so many nodes fits into an entry of a log in etcd. */
const NODES_PER_ENTRY = 1000

/** A node that never was a manager has issued nothing; of those many may go at once, and what follows looks at all nodes. */
function mayHaveIssued({ membership }: ClusterState, nodeId: string): boolean {
  const node = nodeOf(membership, nodeId)
  return node?.role !== 'worker' || node.roleEpoch > 0
}

/**
 * Tells nodes below the intermediates of a manager to renew, a part of them at a time. Call it before {@link withdrawIntermediates}: what that has to say in one entry of the log then is little,
 * however many nodes there are.
 */
export async function warnNodesBelow(
  store: Store,
  managerId: string,
  now: number,
  kept: string | null = null,
): Promise<void> {
  if (!mayHaveIssued(store.state(), managerId)) return
  const below = nodesBelow(store.state(), managerId, kept).filter((nodeId) => nodeId !== managerId)
  for (let at = NODES_PER_ENTRY; at < below.length; at += NODES_PER_ENTRY)
    await store.commit(({ membership }) =>
      below
        .slice(at, at + NODES_PER_ENTRY)
        .filter((nodeId) => nodeOf(membership, nodeId) !== null)
        .map((nodeId) => ({ part: 'membership', command: { type: 'request-renewal', nodeId, now } })),
    )
}

/**
 * What goes with a manager that is one no more: its intermediates, by number, and the certificates below them, whose nodes are told to get others.
 * Order it before the membership forgets who that was.
 *
 * @param kept - Serial number of the one intermediate that it goes on with; without it the manager issues no more.
 */
export function withdrawIntermediates(
  state: ClusterState,
  managerId: string,
  now: number,
  kept: string | null = null,
): readonly ClusterCommand[] {
  if (!mayHaveIssued(state, managerId)) return []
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
    ...nodesBelow(state, managerId, kept)
      .filter((nodeId) => nodeId !== managerId)
      .map((nodeId): ClusterCommand => ({ part: 'membership', command: { type: 'request-renewal', nodeId, now } })),
  ]
}
