import { IdentityError } from '@leastwise/identity/errors.ts'
import { isEvicted, type Membership, nodeOf } from './membership-state.ts'
import type { NodeRecord } from './node-record.ts'

export const evictedNode = (): IdentityError =>
  new IdentityError(
    'NODE_EVICTED',
    'this node was removed from the cluster; join again as a new node, with a fresh node id',
  )

/**
 * Returns the record of a node that must be a member.
 *
 * @throws IdentityError `NODE_EVICTED` or `NODE_UNKNOWN`.
 */
export function knownNode(state: Membership, nodeId: string): NodeRecord {
  const node = nodeOf(state, nodeId)
  if (node !== null) return node
  if (isEvicted(state, nodeId)) throw evictedNode()
  throw new IdentityError(
    'NODE_UNKNOWN',
    'no node of this cluster has that id; list the nodes and use one of their ids',
  )
}
