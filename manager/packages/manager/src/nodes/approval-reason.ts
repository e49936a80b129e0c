import { IdentityError } from '@leastwise/identity/errors.ts'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import type { NodeRecord } from '@leastwise/membership/membership/node-record.ts'
import { listRecoveryClaims, recoveryClaimOf } from '@leastwise/membership/recovery/recoveries.ts'
import type { ClusterCommand, ClusterState } from '../state/cluster-state.ts'
import { buildSuspensionMarks, suspensionTimeOf } from '../state/restores/restore-marks.ts'

// The log stores each reason as a recovery claim, so that each check of such claims refuses the node.
// Only this file knows how the time of the claim tells the reasons apart:
//
// - After the end of the node's certificate: `expired`.
// - Otherwise, up to the time of the mark `suspended`: `suspended`.
// - Otherwise: `duplicated`.

/**
 * Why a member waits for `node approve`.
 *
 * - `expired`: its certificate has expired. This reason stays after the approval, until the node has a new certificate.
 * - `duplicated`: two machines were seen with its identity.
 * - `suspended`: its removal was reported after a restore, or it may have used the token of a removed machine.
 */
type ApprovalReason = 'duplicated' | 'expired' | 'suspended'

export function approvalReasonOf(state: ClusterState, nodeId: string): ApprovalReason | null {
  const claim = recoveryClaimOf(state.recoveries, nodeId)
  if (claim === null) return null
  const notAfter = nodeOf(state.membership, nodeId)?.notAfter ?? -Infinity
  if (claim.approvedUntil !== null || claim.askedAt > notAfter) return 'expired'
  return claim.askedAt <= suspensionTimeOf(state, nodeId) ? 'suspended' : 'duplicated'
}

export const isSuspended = (state: ClusterState, nodeId: string): boolean =>
  approvalReasonOf(state, nodeId) === 'suspended'

/** Whether a node is refused although its certificate may be valid: it is duplicated or suspended. */
export const isBlocked = (state: ClusterState, nodeId: string): boolean =>
  (approvalReasonOf(state, nodeId) ?? 'expired') !== 'expired'

const blockedByClaims = new WeakMap<ClusterState['recoveries'], readonly string[]>()

/** Each session asks for these ids, so the result is cached. */
export function listBlockedNodes(state: ClusterState): readonly string[] {
  const nodeIds =
    blockedByClaims.get(state.recoveries) ??
    listRecoveryClaims(state.recoveries).flatMap(({ nodeId }) => (isBlocked(state, nodeId) ? [nodeId] : []))
  blockedByClaims.set(state.recoveries, nodeIds)
  return nodeIds
}

export const listSuspendedNodes = (state: ClusterState): readonly string[] =>
  listBlockedNodes(state).filter((nodeId) => isSuspended(state, nodeId))

const buildClaimCommands = ({ nodeId, serial }: NodeRecord, now: number): readonly ClusterCommand[] => [
  { part: 'recoveries', command: { type: 'forget-recovery', nodeId } },
  { part: 'recoveries', command: { type: 'claim-recovery', nodeId, serial: serial ?? '', now } },
]

/** Returns the commands that block a node whose identity two machines use; none if the node is blocked already. */
export function buildDuplicatedIdentityCommands(
  state: ClusterState,
  nodeId: string,
  now: number,
): readonly ClusterCommand[] {
  const node = nodeOf(state.membership, nodeId)
  return node?.serial == null || isBlocked(state, nodeId) ? [] : buildClaimCommands(node, now)
}

/**
 * Returns the commands that refuse a worker until `node approve` or `node rm`. An id that the log lacks gets only the
 * marks, because it waits for an approval anyway.
 *
 * @param removedAt - Later reports of this removal change nothing, also if it is ahead of the manager's clock.
 */
export function buildSuspensionCommands(
  state: ClusterState,
  nodeId: string,
  now: number,
  removedAt = now,
): readonly ClusterCommand[] {
  const node = nodeOf(state.membership, nodeId)
  return [
    ...(node === null ? [] : buildClaimCommands(node, Math.min(now, node.notAfter ?? now))),
    ...buildSuspensionMarks(state, nodeId, now, removedAt),
  ]
}

export const duplicatedIdentityError = (): IdentityError =>
  new IdentityError(
    'RECOVERY_AWAITS_APPROVAL',
    'two machines use the identity of this node; switch one of them off and approve the node, or remove it and let both join anew',
  )

/** @throws IdentityError `RECOVERY_AWAITS_APPROVAL` */
export function checkNotBlocked(state: ClusterState, nodeId: string): void {
  const reason = approvalReasonOf(state, nodeId)
  if (reason === 'suspended')
    throw new IdentityError(
      'RECOVERY_AWAITS_APPROVAL',
      'this node is suspended, because its removal was reported after a restore; approve the node, or remove it',
    )
  if (reason === 'duplicated') throw duplicatedIdentityError()
}
