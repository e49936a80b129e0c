// Decides the commands that start and end a root rotation. Only `drop-root` may lock out a node that has not expired.

import { copyArgument, createMapSearch, formatHex } from '@leastwise/base'
import { parseCertificate } from '../certificate/certificate.ts'
import { IdentityError } from '../errors.ts'
import type { AddRoot, ClusterEvent, CommandOf } from './cluster-commands.ts'
import {
  type Cluster,
  type ClusterRoot,
  delaysRotation,
  isCredibleTime,
  issuingRootOf,
  lastExpiryOf,
  type StoredNode,
} from './cluster-state.ts'

/** Whether the nodes that trust `current` can follow to `root`. They cannot if it was signed for another cluster. */
function isSuccessorOf(current: ClusterRoot, root: ClusterRoot): boolean {
  const { authorityKeyId } = parseCertificate(root.crossSigned)
  return authorityKeyId !== null && formatHex(authorityKeyId) === current.rootId
}

export function decideAddRoot(cluster: Cluster, command: AddRoot): readonly ClusterEvent[] {
  const { clusterId, position, root, unrecordedUntil } = command
  if (cluster.history[position]?.certificate === root.certificate) return []
  if (cluster.isRotating || position !== cluster.history.length)
    throw new IdentityError(
      'ROTATION_PHASE',
      'another root was added meanwhile, or its rotation runs; let that end first',
    )
  // No command takes a root back, so an unreadable one must not get into the state.
  for (const pem of [root.certificate, root.serviceRoot]) parseCertificate(pem)
  const current = cluster.history.at(-1)
  if (current !== undefined && !isSuccessorOf(current, root))
    throw new IdentityError(
      'ROTATION_TARGET_UNFIT',
      'the current root has not signed the new root; call issueRoot with the newest state of this cluster',
    )
  return [{ type: 'root-added', clusterId, position, root: copyArgument(root), unrecordedUntil }]
}

const searchesByRoot = new WeakMap<ClusterRoot, (nodes: Cluster['nodes']) => StoredNode | null>()

/**
 * Returns the node for which the rotation waits longest, if it waits for any. A host may try to finish after each poll,
 * so only the first search for a root reads each node.
 */
function slowestNodeOf(cluster: Cluster): StoredNode | null {
  const root = issuingRootOf(cluster)
  const endOfWait = (node: StoredNode): number => (node.confirmedRoot === root.rootId ? 0 : lastExpiryOf(node))
  const search = searchesByRoot.get(root) ?? createMapSearch(endOfWait)
  searchesByRoot.set(root, search)
  return search(cluster.nodes)
}

export function decideFinish(cluster: Cluster, { now }: CommandOf<'finish-rotation'>): readonly ClusterEvent[] {
  const { rootId, followsLeak } = issuingRootOf(cluster)
  if (!cluster.isRotating) return []
  if (cluster.nodes.size > 0 && !isCredibleTime(cluster, now))
    throw new IdentityError('ROTATION_INCOMPLETE', 'each node has expired by this time; check the clock')
  // Only the first root can have signed them, and `drop-root` may have ended it early.
  const replacesFirstRoot = cluster.history.length === 2
  if (replacesFirstRoot && now <= cluster.unrecordedUntil)
    throw new IdentityError(
      'ROTATION_INCOMPLETE',
      'certificates from before this registry may be valid; wait for unrecordedUntil',
    )
  const node = slowestNodeOf(cluster)
  if (node !== null && delaysRotation(cluster, node, now))
    throw new IdentityError(
      'ROTATION_INCOMPLETE',
      `the node ${node.nodeId} has not confirmed the new root; let each node with delaysRotation in clusterNodes renew and poll, or evict it`,
    )
  return [{ type: 'rotation-finished', rootId, followsLeak, at: now }]
}

/** The command names the root, so that a late repetition cannot end the next rotation. */
export function decideDropRoot(cluster: Cluster, { root, now }: CommandOf<'drop-root'>): readonly ClusterEvent[] {
  const { rootId, followsLeak } = issuingRootOf(cluster)
  const replacedRoots = cluster.history.slice(0, -1)
  if (!replacedRoots.some(({ certificate }) => certificate === root))
    throw new IdentityError(
      'ROTATION_NONE',
      'no rotation replaces this root; call issueRoot, and give cluster.trustBundle',
    )
  if (root !== replacedRoots.at(-1)?.certificate) return []
  // If an ordinary finish has overtaken this command, the old service root is still there.
  const isDropped = !cluster.isRotating && followsLeak
  return isDropped ? [] : [{ type: 'rotation-finished', rootId, followsLeak: true, at: now }]
}
