import { approveNode, ClusterError, listWaitingNodes, type WaitingNodeAnswer } from '@leastwise/contract'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { listRecoveryClaims, recoveryClaimOf } from '@leastwise/membership/recovery/recoveries.ts'
import { approvalReasonOf, isBlocked } from '../../nodes/approval-reason.ts'
import { findNode, MIN_NODE_ID_PREFIX_CHARS } from '../../nodes/find-node.ts'
import {
  buildReadmissionCommands,
  listWaitingAfterRestore,
  type WaitingNode,
} from '../../nodes/restore/waiting-nodes.ts'
import { wasRecentlyApproved } from '../../state/audit/last-approval.ts'
import { reportTimeOf } from '../../state/restores/restore-marks.ts'
import { defineHandler, type OperationHandler } from '../handler.ts'
import { answerUnpagedList } from '../lists.ts'
import type { OperationContext } from '../operation-context.ts'

type WaitingContext = Pick<OperationContext, 'now' | 'presence' | 'store'>

/** Lists the nodes that wait for approval: first those in the log, then those that a restore has lost. */
export function listAllWaitingNodes({ store, presence, now }: WaitingContext): readonly WaitingNodeAnswer[] {
  const state = store.state()
  const claimed = listRecoveryClaims(state.recoveries).flatMap(({ nodeId: id, askedAt, approvedUntil }) => {
    const node = nodeOf(state.membership, id)
    if (node === null) return []
    const stored = approvalReasonOf(state, id) ?? 'expired'
    const reason = stored === 'suspended' ? 'removal-reported' : stored
    const { role, notAfter, zone = null } = node
    return { id, role, notAfter, askedAt, approvedUntil, zone, reason } as const
  })
  const lost = listWaitingAfterRestore({ state, presence, now: now() })
    .filter(({ nodeId }) => recoveryClaimOf(state.recoveries, nodeId) === null)
    .map(({ nodeId: id, notAfter, askedAt, zone, reason: usual }): WaitingNodeAnswer => {
      const reason = usual === 'joined' && reportTimeOf(state, id) > 0 ? 'removal-reported' : usual
      return { id, role: 'worker', notAfter, askedAt, approvedUntil: null, zone: zone === '' ? null : zone, reason }
    })
  return [...claimed, ...lost]
}

/** Finds a node that waits after a restore, by its id or a prefix. Null if the log has a request of that node. */
function findWaitingAfterRestore({ store, presence, now }: WaitingContext, given: string): WaitingNode | null {
  const state = store.state()
  if (given.length < MIN_NODE_ID_PREFIX_CHARS) return null
  const ids = listAllWaitingNodes({ store, presence, now }).filter(({ id }) => id.startsWith(given))
  if (ids.length > 1) throw new ClusterError('NOT_FOUND', 'several ids begin with this; give more of the id')
  const id = ids[0]?.id ?? ''
  if (recoveryClaimOf(state.recoveries, id) !== null) return null
  return listWaitingAfterRestore({ state, presence, now: now() }).find(({ nodeId }) => nodeId === id) ?? null
}

function checkZone(wanted: string | undefined, actual: string): void {
  if (wanted === undefined || wanted === actual) return
  const place = actual === '' ? 'has no zone' : `is in the zone ${actual}`
  throw new ClusterError('NOT_FOUND', `this node ${place}; look at node waiting`)
}

export function createWaitingHandlers(context: OperationContext): readonly OperationHandler[] {
  const { store, now, presence, issuing } = context
  return [
    defineHandler(listWaitingNodes, (input) => answerUnpagedList(input, listAllWaitingNodes(context))),
    defineHandler(approveNode, async ({ id, zone }) => {
      const lost = findWaitingAfterRestore(context, id)
      if (lost !== null) {
        checkZone(zone, lost.zone)
        await store.commit((state) => buildReadmissionCommands({ state, presence, now: now() }, lost))
        await issuing.issueOrRetry(lost.nodeId)
        return { id: lost.nodeId, until: null }
      }
      const { nodeId, zone: actual = '' } = findNode(store.state(), id, { presence })
      checkZone(zone, actual)
      const state = await store.commit((latest) => {
        // An approval ends a suspension.
        // If two machines have used this identity, the approval confirms that one machine is gone. The remaining
        // machine has a valid certificate, so the recovery request is simply dropped.
        if (isBlocked(latest, nodeId)) return [{ part: 'recoveries', command: { type: 'forget-recovery', nodeId } }]
        const isRepeated =
          recoveryClaimOf(latest.recoveries, nodeId) === null && wasRecentlyApproved(latest.audit, nodeId, now())
        return isRepeated ? [] : [{ part: 'recoveries', command: { type: 'approve-recovery', nodeId, now: now() } }]
      })
      return { id: nodeId, until: recoveryClaimOf(state.recoveries, nodeId)?.approvedUntil ?? null }
    }),
  ]
}
