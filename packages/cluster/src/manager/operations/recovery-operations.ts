import { listRecoveryClaims, MAX_RECOVERY_GRACE_MS, nodeOf, overlongNodes, recoveryClaimOf } from '@leastwise/identity'
import type { ApprovedAnswer, ClusterSettingsAnswer, WaitingNodeAnswer } from '../../contract/answers.ts'
import { text, wholeNumberOrNull } from '../../contract/fields.ts'
import type { Operation } from '../../contract/operator-request.ts'
import { ClusterError } from '../../errors.ts'
import { findNode } from '../nodes/find-node.ts'
import { hasTwoHolders } from '../nodes/two-holders.ts'
import type { ClusterCommand } from '../state/cluster-state.ts'
import { foundedCluster } from '../state/founded-cluster.ts'
import type { OperationContext } from './operation-context.ts'

/** The cluster's settings, and the nodes that come back too late. */
export function recoveryOperations({ store, now, presence }: OperationContext): Record<string, Operation> {
  const settings = (): ClusterSettingsAnswer => {
    const state = store.state()
    const { lifetimeMs } = foundedCluster(state)
    const overlong = overlongNodes(state.membership, { lifetimeMs, now: now() }).length
    const { graceMs: recoveryGraceMs } = state.recoveries
    return { nodeCertificateLifetimeMs: lifetimeMs, recoveryGraceMs, overlong, taskHistory: state.tasks.history }
  }
  return {
    'cluster/settings': settings,
    'cluster/update': async (request) => {
      const body = request.body()
      const lifetimeMs = wholeNumberOrNull(body, 'certLifetimeMs')
      const graceMs = wholeNumberOrNull(body, 'recoveryGraceMs')
      const taskHistory = wholeNumberOrNull(body, 'taskHistory')
      if (lifetimeMs === 0) throw new ClusterError('USAGE', 'certificates cannot live for 0 s; choose a longer time')
      if ((graceMs ?? 0) > MAX_RECOVERY_GRACE_MS)
        throw new ClusterError('USAGE', 'the recovery grace has at most 7 days; choose a shorter time')
      const orders: ClusterCommand[] = []
      if (lifetimeMs !== null) orders.push({ part: 'authority', command: { type: 'set-lifetime', lifetimeMs } })
      if (graceMs !== null) orders.push({ part: 'recoveries', command: { type: 'set-recovery-grace', graceMs } })
      if (taskHistory !== null) orders.push({ part: 'tasks', command: { type: 'set-history', limit: taskHistory } })
      await store.commit(() => orders)
      return settings()
    },
    'node/waiting': (): readonly WaitingNodeAnswer[] => {
      const { membership, recoveries } = store.state()
      return listRecoveryClaims(recoveries).flatMap(({ nodeId, askedAt, approvedUntil }) => {
        const node = nodeOf(membership, nodeId)
        return node === null ? [] : [{ id: nodeId, role: node.role, notAfter: node.notAfter, askedAt, approvedUntil }]
      })
    },
    'node/approve': async (request): Promise<ApprovedAnswer> => {
      const { nodeId } = findNode(store.state(), text(request.body(), 'node'), { presence })
      const state = await store.commit((latest) => [
        // By approving, the operator confirms that one of the two holders is gone. The other has a valid certificate.
        hasTwoHolders(latest, nodeId)
          ? { part: 'recoveries', command: { type: 'forget-recovery', nodeId } }
          : { part: 'recoveries', command: { type: 'approve-recovery', nodeId, now: now() } },
      ])
      return { id: nodeId, until: recoveryClaimOf(state.recoveries, nodeId)?.approvedUntil ?? null }
    },
  }
}
