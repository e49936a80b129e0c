import { ClusterError, demoteNode, promoteNode, type RadiusStep, type RoleAnswer } from '@leastwise/contract'
import type { Role } from '@leastwise/identity/certificate/names/node-identity.ts'
import { listNodes } from '@leastwise/membership/membership/membership-state.ts'
import { findNode } from '../../nodes/find-node.ts'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'
import { planRetirement } from '../../state/incidents/incident-plans.ts'
import { requestRenewalOfIssuedCertificates } from '../../state/nodes/withdraw-intermediates.ts'
import { defineHandler, type OperationHandler } from '../handler.ts'
import type { OperationContext } from '../operation-context.ts'

/** The process of a demoted manager ends, so its node never renews its certificate. */
const removalStepOf = (nodeId: string): RadiusStep => ({
  kind: 'node',
  id: nodeId,
  why: 'The demoted manager stops, and a root rotation waits for its node. Remove the node. The machine can then join as a worker',
  command: ['node', 'rm', nodeId],
})

/**
 * Creates the operations that promote and demote nodes. After the role change is in the log, all earlier certificates
 * of the node are refused. The node is told to renew its certificate, and may do nothing else until then.
 */
export function createRoleHandlers({
  nodeId: self,
  store,
  now,
  recheck,
  connectionsOf,
  engine,
  presence,
}: OperationContext): readonly OperationHandler[] {
  const change = async (given: string, role: Role): Promise<RoleAnswer> => {
    const { nodeId, role: former } = findNode(store.state(), given, { presence })
    if (role === 'worker') await requestRenewalOfIssuedCertificates(store, nodeId, now())
    if (role === 'worker' && former === 'manager') await engine.prepareExpel?.(nodeId)
    const open = connectionsOf(nodeId)
    const retire = (state: ClusterState) =>
      role === 'worker' ? planRetirement(state, nodeId, now(), { isLogShared: engine.kind === 'etcd' }) : null
    const steps = [...(retire(store.state())?.steps ?? [])]
    if (steps.some(({ id }) => id === 'root') && store.state().managers.has(nodeId)) steps.push(removalStepOf(nodeId))
    await store.commit((state) => [
      buildRoleChangeCommand(state, { nodeId, role, self, now: now() }),
      ...(retire(state)?.commands ?? []),
    ])
    // `recheck` returns how many connections it has closed, but the membership watcher may have closed some first. So
    // the count from before the commit is used if it is larger.
    const cutSessions = Math.max(open, recheck())
    // A demoted manager also loses its key for decrypting the log.
    if (role === 'worker') await engine.expel(nodeId, { snapshot: store.snapshot })
    return { id: nodeId, role, cutSessions, ...(steps.length === 0 ? {} : { steps }) }
  }
  return [
    defineHandler(promoteNode, async ({ id }) => await change(id, 'manager')),
    defineHandler(demoteNode, async ({ id }) => await change(id, 'worker')),
  ]
}

interface RoleChange {
  readonly nodeId: string
  readonly role: Role
  readonly self: string
  readonly now: number
}

/**
 * Returns the command for a role change. The checks use the newest state. So if two managers demote each other at
 * once, one of them stays a manager.
 */
function buildRoleChangeCommand(state: ClusterState, { nodeId, role, self, now }: RoleChange): ClusterCommand {
  const node = findNode(state, nodeId)
  const managers = listNodes(state.membership).filter((each) => each.role === 'manager')
  if (!managers.some((each) => each.nodeId === self))
    throw new ClusterError('NODE_DEMOTED', 'this manager was made a worker meanwhile; ask another manager')
  if (role === 'manager' && node.removeAfterMs !== undefined)
    throw new ClusterError(
      'USAGE',
      'a temporary node cannot be a manager; let the machine join with a token for managers',
    )
  // The demotion of the last manager is not checked here, because the membership's `decide` function refuses it.
  if (nodeId === self && role === 'worker' && managers.length > 1)
    throw new ClusterError('NODE_IS_THIS_MANAGER', 'a manager cannot demote itself; ask another manager')
  return { part: 'membership', command: { type: 'set-role', nodeId: node.nodeId, role, now } }
}
