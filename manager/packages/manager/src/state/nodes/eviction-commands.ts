import { parseNodeId } from '@leastwise/identity/certificate/names/node-identity.ts'
import { EVICTION_MARGIN_MS } from '@leastwise/identity/eviction/eviction.ts'
import { DEFAULT_LIFETIME_MS } from '@leastwise/identity/issuing/lifetime.ts'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import type { ClusterCommand, ClusterState } from '../cluster-state.ts'
import { requireFoundedAuthority } from '../founded-cluster.ts'
import { planRetirement, type RetirementPlace } from '../incidents/incident-plans.ts'
import { lastRestoreTimeOf } from '../restores/last-restore.ts'
import { buildRemoveGranteeCommands } from '../secrets/reader-commands.ts'

/** How long a certificate that the log lacks can be used. The lifetime may have changed since it was issued. */
export const lostLifetimeOf = (state: ClusterState): number =>
  Math.max(requireFoundedAuthority(state).lifetimeMs, DEFAULT_LIFETIME_MS) + EVICTION_MARGIN_MS

/** Returns the time until which nodes may have certificates that a restore has lost, or 0 without a restore. */
export function lostCertificatesEndOf(state: ClusterState): number {
  const restoredAt = lastRestoreTimeOf(state)
  return restoredAt === 0 ? 0 : restoredAt + lostLifetimeOf(state)
}

/** Returns the command that evicts a node that has joined after the backup. */
export const buildUnknownEvictionCommand = (
  state: ClusterState,
  id: string,
  reason: string,
  now: number,
): ClusterCommand => ({
  part: 'membership',
  command: {
    type: 'evict',
    nodeId: parseNodeId(id),
    reason,
    now,
    until: now + lostLifetimeOf(state),
    mayBeUnknown: true,
  },
})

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
  const until = node.removeAfterMs === undefined ? lostCertificatesEndOf(state) : 0
  return [
    ...planRetirement(state, nodeId, now, place).commands,
    { part: 'membership', command: { type: 'evict', nodeId: node.nodeId, reason, now, until } },
    { part: 'tasks', command: { type: 'forget-node', nodeId, now } },
    ...buildRemoveGranteeCommands(state, nodeId, now),
    { part: 'recoveries', command: { type: 'forget-recovery', nodeId } },
    { part: 'absences', command: { type: 'end', nodeId } },
  ]
}
