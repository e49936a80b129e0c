import { changedNodes, membership as life, listNodes, nodeOf, type Zone } from '@leastwise/identity'
import { ClusterError } from '../../errors.ts'
import { hasDuplicatedIdentity } from '../nodes/two-holders.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import { countActiveTasksOnNode } from '../state/parts/task-list.ts'
import type { PresenceTracker } from '../state/presence-board.ts'

/**
 * Returns the ready worker that can run programs and has the fewest tasks: in one zone, or in any if `zone` is null. A
 * node's zone comes from its record, not from the node.
 *
 * @throws ClusterError `NO_NODE_READY`
 */
export function chooseNode(
  state: ClusterState,
  zone: Zone | null,
  presence: Pick<PresenceTracker, 'get' | 'isEngine'>,
): string {
  let chosen: { readonly id: string; readonly load: number } | null = null
  for (const id of changedNodes(life.initial, state.membership)) {
    const node = nodeOf(state.membership, id)
    if (
      node === null ||
      (zone !== null && node.zone !== zone) ||
      node.role !== 'worker' ||
      node.availability !== 'active'
    )
      continue
    if (presence.get(id) !== 'ready' || presence.isEngine(id) || hasDuplicatedIdentity(state, id)) continue
    const load = countActiveTasksOnNode(state.tasks, id)
    if (chosen === null || load < chosen.load || (load === chosen.load && id < chosen.id)) chosen = { id, load }
  }
  if (chosen !== null) return chosen.id
  const workers = listNodes(state.membership).filter(({ role }) => role === 'worker')
  if (workers.length === 0)
    throw new ClusterError('NO_NODE_READY', 'the cluster has no worker yet; let one join with a join token')
  if (zone === null) throw new ClusterError('NO_NODE_READY', 'no worker is ready; look at the list of nodes')
  const zones = new Set(workers.flatMap((node) => node.zone ?? []))
  throw new ClusterError(
    'NO_NODE_READY',
    zones.has(zone)
      ? `no worker of zone ${zone} is ready; look at the list of nodes`
      : `no worker belongs to zone ${zone}${zones.size === 0 ? '' : `, but to ${[...zones].sort().join(', ')}`}; let one join with a join token of this zone`,
  )
}
