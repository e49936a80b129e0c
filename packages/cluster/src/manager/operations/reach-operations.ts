import { nodeOf } from '@leastwise/identity'
import type { RadiusStep } from '../../contract/answers/secrets.ts'
import { findBlastRadius } from '../../contract/operations/nodes.ts'
import { explainSecret } from '../../contract/operations/secrets.ts'
import { findNode } from '../nodes/find-node.ts'
import { findSecret } from '../secrets/find-secret.ts'
import { requireFoundedAuthority } from '../state/founded-cluster.ts'
import { listStoredReceipts } from '../state/parts/receipt-book.ts'
import { listIdentityUses, tasksOnNode } from '../state/parts/task-list.ts'
import { defineHandler, type OperationHandler } from './handler.ts'
import { removeNodeAndDisconnect } from './node-operations.ts'
import type { OperationContext } from './operation-context.ts'
import { listCompromiseRecoverySteps } from './reach/blast-radius.ts'
import { listSecretReaders } from './reach/explain-secret.ts'
import { commitTokenRevocation } from './token-operations.ts'

/** The operations that show which nodes, tasks and operators can access which secrets. */
export function createSecretAccessHandlers(context: OperationContext): readonly OperationHandler[] {
  const { store, keys, now, outside } = context
  /**
   * Finds a node. An evicted node is also found, as long as a task, a task identity or a receipt refers to the node.
   */
  const known = (given: string): string => {
    const state = store.state()
    if (tasksOnNode(state.tasks, given).size > 0) return given
    if (nodeOf(state.membership, given) === null)
      for (const { nodeId } of [...listStoredReceipts(state.receipts), ...listIdentityUses(state.tasks, now())])
        if (nodeId === given) return given
    return findNode(state, given).nodeId
  }
  return [
    defineHandler(explainSecret, ({ secret: given }) => {
      const state = store.state()
      const secret = findSecret(state, given)
      return { name: secret.name, readers: listSecretReaders(state, secret, outside.copiesOf(state, secret.id)) }
    }),
    defineHandler(findBlastRadius, async ({ id, change = false }) => {
      const nodeId = known(id)
      const state = store.state()
      const facts = { node: nodeOf(state.membership, nodeId), locked: keys.locked(), now: now() }
      const steps = listCompromiseRecoverySteps(state, nodeId, facts)
      if (!change) return { id: nodeId, steps }
      const after: RadiusStep[] = []
      for (const step of steps) {
        // Removing the node and revoking tokens are done automatically, because they need no decision by an operator.
        if (step.kind === 'identity') await removeNodeAndDisconnect(context, step.id)
        if (step.kind === 'token') await commitTokenRevocation(context, step.id)
        // Removing a manager that could read the root key starts a root rotation.
        const isRotating = requireFoundedAuthority(store.state()).rotation?.policy.isExposed === true
        // Removing a manager also withdraws the keys that sign task identities.
        const hasNewKeys = step.kind === 'task-identity' && store.state().taskKeys.sequence > state.taskKeys.sequence
        const isDone =
          hasNewKeys || step.kind === 'identity' || step.kind === 'token' || (step.kind === 'root' && isRotating)
        after.push(isDone ? { ...step, done: true } : step)
      }
      return { id: nodeId, steps: after }
    }),
  ]
}
