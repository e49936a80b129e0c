import { ClusterError } from '@leastwise/contract'
import type { Role } from '@leastwise/identity/certificate/names/node-identity.ts'
import { membership as life } from '@leastwise/membership/membership/membership.ts'
import { changedNodes, listNodes, nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import type { NodeRecord } from '@leastwise/membership/membership/node-record.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import type { PresenceTracker } from '../state/nodes/presence-tracker.ts'
import { wordedError } from '../state/wording/error-wording.ts'
import { aboutAllZones } from '../state/wording/wording.ts'

/** The shortest accepted prefix of a node id. A shorter prefix is probably a typing error. */
export const MIN_NODE_ID_PREFIX_CHARS = 4
const MAX_LISTED_NODE_IDS = 3

/** Options for finding a node. */
export interface FindNodeOptions {
  /** Searches only the nodes with this role. */
  readonly role?: Role
  /**
   * Supplies host names for the error message. The search never uses host names, because each node chooses its own. A
   * node could otherwise use the host name of another node, and get that node's tasks and rights.
   */
  readonly presence?: Pick<PresenceTracker, 'seen'>
}

/** Lists the ids of the nodes that report this host name. */
function formatNodeIdsOfHost(state: ClusterState, host: string, { role, presence }: FindNodeOptions): string {
  const ids = listNodes(state.membership).flatMap((node) =>
    (role === undefined || node.role === role) && presence?.seen(node.nodeId).host === host ? [node.nodeId] : [],
  )
  return `${ids.slice(0, MAX_LISTED_NODE_IDS).join(', ')}${ids.length > MAX_LISTED_NODE_IDS ? ', ...' : ''}`
}

/**
 * Finds a node by its id or by a prefix of its id.
 *
 * @throws ClusterError `NOT_FOUND`
 */
export function findNode(state: ClusterState, given: string, wanted: FindNodeOptions = {}): NodeRecord {
  const { membership } = state
  const { role } = wanted
  const found: NodeRecord[] = []
  const look = (id: string): void => {
    const node = nodeOf(membership, id)
    if (node !== null && (role === undefined || node.role === role)) found.push(node)
  }
  look(given)
  // A diff against an empty membership lists every node. This is cheaper than `listNodes`, which also sorts.
  if (found.length === 0 && given.length >= MIN_NODE_ID_PREFIX_CHARS)
    for (const id of changedNodes(life.initial, membership)) if (id.startsWith(given)) look(id)
  const [node, ...others] = found
  if (node === undefined) {
    const called = formatNodeIdsOfHost(state, given, wanted)
    const unknown = `no ${role ?? 'node'} has this id; look at the list of nodes`
    if (called === '') throw new ClusterError('NOT_FOUND', unknown)
    const hint = `a node is named by its id; this host name is that of ${called}`
    throw wordedError(ClusterError, 'NOT_FOUND', aboutAllZones(hint, unknown))
  }
  if (others.length > 0) throw new ClusterError('NOT_FOUND', 'several ids begin with this; give more of the id')
  return node
}
