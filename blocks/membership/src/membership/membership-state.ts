// The state of the membership, and the queries on it. An evicted node loses its record, and only its eviction stays.

import { checkStringOrNumber } from '@leastwise/base'
import { changedKeys, emptyShardedMap, lookUp, perRow, type ShardedMap, valuesOf } from '../collections/sharded-map.ts'
import type { EvictionRecord, NodeRecord } from './node-record.ts'

/**
 * The current and the evicted nodes of a cluster. Read it with the functions of this package, because its fields may
 * change between releases.
 */
export interface Membership {
  readonly nodes: ShardedMap<NodeRecord>
  readonly evictions: ShardedMap<EvictionRecord>
}

/** A cluster without nodes. */
export const noMembers: Membership = {
  nodes: /* @__PURE__ */ emptyShardedMap(),
  evictions: /* @__PURE__ */ emptyShardedMap(),
}

const byText = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0)

/** The node's record, or `null` when it was never admitted or was evicted. */
export const nodeOf = (state: Membership, nodeId: string): NodeRecord | null => lookUp(state.nodes, nodeId)

const byAge = (a: NodeRecord, b: NodeRecord): number => a.admittedAt - b.admittedAt || byText(a.nodeId, b.nodeId)

const sortedNodeLists = new WeakMap<Membership['nodes'], readonly NodeRecord[]>()

/**
 * Returns all nodes in the order of their admission. It reads and sorts all nodes, so use it only if you need all of
 * them.
 */
export function listNodes({ nodes }: Membership): readonly NodeRecord[] {
  const list = sortedNodeLists.get(nodes) ?? [...valuesOf(nodes)].sort(byAge)
  sortedNodeLists.set(nodes, list)
  return [...list]
}

const unsignedNodesPerRow = /* @__PURE__ */ perRow((nodes: readonly NodeRecord[]) =>
  nodes.filter(({ status }) => status === 'pending' || status === 'renew'),
)

/**
 * Returns the nodes whose CSR waits to be signed, in the order of their admission. Results are cached, so a later call
 * reads only the parts of the state that have changed.
 */
export const unsignedNodes = (state: Membership): readonly NodeRecord[] =>
  unsignedNodesPerRow(state.nodes).flat().sort(byAge)

/**
 * Yields the ids of the nodes whose records differ between two states, in no guaranteed order. The cost is proportional
 * to the changes, so a watcher of the membership need not scan all nodes each time.
 */
export const changedNodes = (before: Membership, after: Membership): Generator<string, void, void> =>
  changedKeys(before.nodes, after.nodes)

/** Returns the reason and the expiry of a node's eviction, or `null` if the node is not evicted. */
export function evictionOf(state: Membership, nodeId: string): EvictionRecord | null {
  checkStringOrNumber('nodeId', nodeId)
  return lookUp(state.evictions, nodeId)
}

/** Whether the node is evicted. An eviction is kept at least until all certificates of the node have expired. */
export const isEvicted = (state: Membership, nodeId: string): boolean => evictionOf(state, nodeId) !== null

/** Returns all evictions that are not pruned yet, the oldest first. */
export const listEvictions = (state: Membership): readonly EvictionRecord[] =>
  [...valuesOf(state.evictions)].sort((a, b) => a.at - b.at || byText(a.nodeId, b.nodeId))
