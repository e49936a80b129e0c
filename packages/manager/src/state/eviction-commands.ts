import { nodeOf } from '@leastwise/identity'
import type { ClusterCommand, ClusterState } from './cluster-state.ts'
import { planRetirement, type RetirementPlace } from './incident-plans.ts'
import { buildRemoveGranteeCommands } from './reader-commands.ts'

/**
 * Returns the commands that evict a node. The commands end the node's membership and active tasks, release the tasks'
 * grants, and retire the node if it is a manager.
 *
 * @param place - Required if the node may be a manager.
 */
export function buildEvictionCommands(
  state: ClusterState,
  nodeId: string,
  reason: string,
  now: number,
  place: RetirementPlace = { isLogShared: false },
): readonly ClusterCommand[] {
  const node = nodeOf(state.membership, nodeId)
  if (node === null) return []
  return [
    ...planRetirement(state, nodeId, now, place).commands,
    { part: 'membership', command: { type: 'evict', nodeId: node.nodeId, reason, now } },
    { part: 'tasks', command: { type: 'forget-node', nodeId, now } },
    ...buildRemoveGranteeCommands(state, nodeId, now),
    { part: 'recoveries', command: { type: 'forget-recovery', nodeId } },
    { part: 'absences', command: { type: 'end', nodeId } },
  ]
}
