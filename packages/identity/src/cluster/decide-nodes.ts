// Decides the commands about nodes. A certificate is recorded before its node gets it, so no rotation and no eviction
// can miss one.

import { checkNoInheritedZone, copyArgument, readField } from '@leastwise/base'
import type { NodeId } from '../certificate/names/node-identity.ts'
import { IdentityError } from '../errors.ts'
import { renewsTooOften } from '../eviction/live-certificates.ts'
import { DEFAULT_LIFETIME_MS } from '../issuing/lifetime.ts'
import type { ClusterEvent, CommandOf, RecordCertificate } from './cluster-commands.ts'
import {
  type Cluster,
  hasLeakedRoot,
  isCredibleTime,
  isEvictedFrom,
  isExposedAt,
  issuingRootOf,
  lastExpiryOf,
  nodeIn,
  type StoredNode,
} from './cluster-state.ts'
import { checkProof, evictionsOfNode, unknownNode } from './node-rules.ts'

/**
 * After a leak, a renewal needs a recorded certificate. A join must not name a node from before the leak, because a
 * host could otherwise renew a forged peer by its id alone.
 */
function checkAfterLeak(cluster: Cluster, node: StoredNode | null, shown: string | null): void {
  const isFromBefore = node !== null && hasLeakedRoot(cluster, node)
  const isRecorded = node?.certificates.some(({ fingerprint }) => fingerprint === shown) ?? false
  const isProven = shown === null ? !isFromBefore : isRecorded
  const isExposedManager = isFromBefore && node.role === 'manager'
  checkProof({ isExposedManager, isProven }, 'give it a new id, and evict this one')
}

export function decideCertificate(cluster: Cluster, command: RecordCertificate): readonly ClusterEvent[] {
  checkNoInheritedZone()
  const { node, chain, certificate } = command
  const issuingRoot = issuingRootOf(cluster)
  const knownNode = nodeIn(cluster, node.nodeId)
  if (knownNode !== null && (knownNode.role !== node.role || knownNode.zone !== node.zone))
    throw new IdentityError('NODE_EXISTS', 'a node keeps its role and its zone; let the machine join as a new node')

  // No limit on renewals may keep a node from following a rotation. So only the certificates of this root count.
  const certificates = knownNode?.certificates.filter(({ rootId }) => rootId === certificate.rootId) ?? []
  const isRepeated = certificates.some(({ serial }) => serial === certificate.serial)
  if (isRepeated) return []
  // After the end of a rotation, a cross-signed chain would admit a machine that lacks the new root.
  if (certificate.rootId !== issuingRoot.rootId || command.isRotating !== cluster.isRotating)
    throw new IdentityError('CSR_SUPERSEDED', 'the roots have changed meanwhile; issue again with the newest state')
  if (isExposedAt(cluster, certificate.at)) checkAfterLeak(cluster, knownNode, command.shown)
  if (renewsTooOften({ certificates }, certificate.at))
    throw new IdentityError('RENEWALS_TOO_MANY', 'this node has too many young certificates; let it use the last one')
  return [{ type: 'certificate-recorded', node: copyArgument(node), chain, certificate: copyArgument(certificate) }]
}

/** A node confirms a root if it presents a certificate from that root, and has taken the root from a list. */
export function decideConfirm(cluster: Cluster, { peer, receipt }: CommandOf<'confirm'>): readonly ClusterEvent[] {
  const { rootId } = issuingRootOf(cluster)
  const node = nodeIn(cluster, peer.nodeId)
  const certificate = node?.certificates.find(({ fingerprint }) => fingerprint === peer.fingerprint)
  if (certificate === undefined)
    throw new IdentityError(
      'PEER_UNKNOWN',
      'the cluster has no record of this certificate; after a restore let the node renew, and otherwise suspect a leaked root',
    )
  if (!cluster.isRotating || node?.confirmedRoot === rootId) return []
  const hasNewRoot = certificate.rootId === rootId && receipt === rootId
  return hasNewRoot ? [{ type: 'root-confirmed', nodeId: peer.nodeId, rootId }] : []
}

/** When the last certificate that a node may have expires, also one that a restore has lost. */
function lastPossibleExpiry(cluster: Cluster, node: StoredNode | null, now: number): number {
  // A backup from before the first join knows no lifetime.
  const lifetimeMs = cluster.longestLifetimeMs === 0 ? DEFAULT_LIFETIME_MS : cluster.longestLifetimeMs
  // A clock that is behind must not shorten the eviction.
  const lastIssuingTime = Math.max(now, cluster.lastIssuedAt)
  const recordedExpiry = node === null ? 0 : lastExpiryOf(node)
  return Math.max(lastIssuingTime + lifetimeMs, cluster.unrecordedUntil, recordedExpiry)
}

export function decideEvict(cluster: Cluster, command: CommandOf<'evict'>): readonly ClusterEvent[] {
  const { nodeId, now } = command
  if (isEvictedFrom(cluster, nodeId)) return []
  const node = nodeIn(cluster, nodeId)
  if (node === null && readField(command, 'mayBeUnknown') !== true) throw unknownNode()
  const lastExpiry = lastPossibleExpiry(cluster, node, now)
  const evictions = evictionsOfNode(nodeId as NodeId, node?.certificates ?? [], { now, lastExpiry })
  return [{ type: 'node-evicted', nodeId, evictions, at: now }]
}

export function decidePrune(cluster: Cluster, { now }: CommandOf<'prune'>): readonly ClusterEvent[] {
  if (!isCredibleTime(cluster, now)) return []
  // A CRL needs the serial numbers. So one clock that is ahead must not be enough to forget them.
  const endedBefore = Math.min(now, cluster.lastIssuedAt)
  return [{ type: 'cluster-pruned', at: now, endedBefore }]
}
