import { explainSecret, findBlastRadius } from '@leastwise/contract'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { findNode } from '../../nodes/find-node.ts'
import { findSecret } from '../../secrets/find-secret.ts'
import { listStoredReceipts } from '../../state/parts/secrets/receipt-book.ts'
import { isSealedSecret } from '../../state/parts/secrets/sealed-secrets.ts'
import { listIdentityUses, tasksOnNode } from '../../state/parts/tasks/task-list.ts'
import { defineHandler, type OperationHandler } from '../handler.ts'
import type { OperationContext } from '../operation-context.ts'
import { isFormerManager, isStolenManager, listCompromiseRecoverySteps, recoverFromCompromise } from './blast-radius.ts'
import { listSecretReaders } from './explain-secret.ts'

/** The operations that show which nodes, tasks and operators can access which secrets. */
export function createSecretAccessHandlers(context: OperationContext): readonly OperationHandler[] {
  const { store, keys, now, sources } = context
  /**
   * Finds a node. An evicted node is also found, as long as a task, a task identity or a receipt refers to the node.
   * So is a manager that was removed after a break-in.
   */
  const known = (given: string): string => {
    const state = store.state()
    if (tasksOnNode(state.tasks, given).size > 0 || isStolenManager(state, given)) return given
    if (nodeOf(state.membership, given) === null)
      for (const { nodeId } of [
        ...listStoredReceipts(state.receipts),
        ...listIdentityUses(state.tasks, now()),
        ...state.identityGrants.removedNodes,
      ])
        if (nodeId === given) return given
    return findNode(state, given).nodeId
  }
  return [
    defineHandler(explainSecret, ({ secret: given }) => {
      const state = store.state()
      const secret = findSecret(state, given)
      const readers = listSecretReaders(state, secret, sources.copiesOf(state, secret.id), now())
      return { name: secret.name, ...(isSealedSecret(state, secret.id) ? { sealed: true as const } : {}), readers }
    }),
    defineHandler(findBlastRadius, async ({ id, change = false }) => {
      const namesFormerManager = await isFormerManager(context, id)
      const nodeId = namesFormerManager ? id : known(id)
      const wasManager = nodeId === id ? namesFormerManager : await isFormerManager(context, nodeId)
      const steps = change
        ? await recoverFromCompromise(context, nodeId, { wasManager })
        : listCompromiseRecoverySteps(store.state(), nodeId, { locked: keys.locked(), now: now(), wasManager })
      return { id: nodeId, steps: steps.filter((step) => step.kind !== 'source' || !sources.isLeased(step.id)) }
    }),
  ]
}
