import { nodeOf } from '@leastwise/identity'
import type { ClusterCommand, ClusterState } from './cluster-state.ts'
import { buildRemoveGranteeCommands } from './reader-commands.ts'
import { withdrawIntermediates } from './withdraw-intermediates.ts'

/**
 * Returns the commands that evict a node. The commands end the node's membership and active tasks, release the tasks'
 * grants, and revoke the certificates that the node has issued.
 */
export function buildEvictionCommands(
  state: ClusterState,
  nodeId: string,
  reason: string,
  now: number,
): readonly ClusterCommand[] {
  const node = nodeOf(state.membership, nodeId)
  if (node === null) return []
  return [
    ...withdrawIntermediates(state, nodeId, now),
    { part: 'membership', command: { type: 'evict', nodeId: node.nodeId, reason, now } },
    { part: 'tasks', command: { type: 'forget-node', nodeId, now } },
    ...buildRemoveGranteeCommands(state, nodeId, now),
    { part: 'managers', command: { type: 'withdraw', nodeId } },
    { part: 'recoveries', command: { type: 'forget-recovery', nodeId } },
    { part: 'absences', command: { type: 'end', nodeId } },
  ]
}
