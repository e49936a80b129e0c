import { IdentityError, listRecoveryClaims, nodeOf, recoveryClaimOf } from '@leastwise/identity/internal'
import type { ClusterCommand, ClusterState } from '../state/cluster-state.ts'
import { markOf } from '../state/restore-marks.ts'

/**
 * Whether two machines were seen with a node's identity, and no operator has decided yet. The node then has a pending
 * recovery request, like a node that reconnects with an expired certificate. The time of that request distinguishes the
 * two cases: for a duplicated identity, the request is made before the certificate expires.
 */
export function hasDuplicatedIdentity({ membership, recoveries }: ClusterState, nodeId: string): boolean {
  const claim = recoveryClaimOf(recoveries, nodeId)
  if (claim?.approvedUntil !== null) return false
  const notAfter = nodeOf(membership, nodeId)?.notAfter ?? null
  return notAfter !== null && claim.askedAt <= notAfter
}

/** Whether a node is refused because its removal was reported after a restore. That is stored as a duplicated identity. */
export const isSuspended = (state: ClusterState, nodeId: string): boolean =>
  hasDuplicatedIdentity(state, nodeId) &&
  (recoveryClaimOf(state.recoveries, nodeId)?.askedAt ?? Infinity) <= markOf(state, `suspended ${nodeId}`)

const duplicatedByClaims = new WeakMap<ClusterState['recoveries'], readonly string[]>()

/** Returns the ids of all nodes with a duplicated identity. Each session asks for them, so the result is cached. */
export function listDuplicatedNodes(state: ClusterState): readonly string[] {
  const nodeIds =
    duplicatedByClaims.get(state.recoveries) ??
    listRecoveryClaims(state.recoveries).flatMap(({ nodeId }) => (hasDuplicatedIdentity(state, nodeId) ? [nodeId] : []))
  duplicatedByClaims.set(state.recoveries, nodeIds)
  return nodeIds
}

/**
 * Returns the commands that make a node wait for an operator's approval, or no commands if the node is already waiting.
 */
export function buildDuplicatedIdentityCommands(
  state: ClusterState,
  nodeId: string,
  now: number,
): readonly ClusterCommand[] {
  const node = nodeOf(state.membership, nodeId)
  if (node?.serial == null || hasDuplicatedIdentity(state, nodeId)) return []
  return [
    { part: 'recoveries', command: { type: 'forget-recovery', nodeId } },
    { part: 'recoveries', command: { type: 'claim-recovery', nodeId: node.nodeId, serial: node.serial, now } },
  ]
}

export const duplicatedIdentityError = (): IdentityError =>
  new IdentityError(
    'RECOVERY_AWAITS_APPROVAL',
    'two machines use the identity of this node; switch one of them off and approve the node, or remove it and let both join anew',
  )

/** @throws IdentityError `RECOVERY_AWAITS_APPROVAL` */
export function checkIdentityNotDuplicated(state: ClusterState, nodeId: string): void {
  if (isSuspended(state, nodeId))
    throw new IdentityError(
      'RECOVERY_AWAITS_APPROVAL',
      'this node is suspended, because its removal was reported after a restore; approve the node, or remove it',
    )
  if (hasDuplicatedIdentity(state, nodeId)) throw duplicatedIdentityError()
}
