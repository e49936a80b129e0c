import { nodeOf } from '@leastwise/identity'
import type { BlastRadiusAnswer, RadiusStep, SecretExplained } from '../../contract/answers.ts'
import { text } from '../../contract/fields.ts'
import type { Operation } from '../../contract/operator-request.ts'
import { findNode } from '../nodes/find-node.ts'
import { foundedCluster } from '../state/founded-cluster.ts'
import { receiptsIn } from '../state/parts/receipt-book.ts'
import type { OperationContext } from './operation-context.ts'
import { stepsAfterTheft } from './reach/blast-radius.ts'
import { readersOf } from './reach/explain-secret.ts'
import { findSecret } from './secret-operations.ts'

/** The steps after a theft that need no human decision: the operation, and the request field that names its target. */
const CHANGES = { identity: ['node/rm', 'node'], token: ['token/revoke', 'token'] } as const

/** The operations that show which nodes, tasks and operators can access which secrets. */
export function reachOperations(
  { store, keys, now, outside }: Pick<OperationContext, 'keys' | 'now' | 'outside' | 'store'>,
  cluster: Readonly<Record<string, Operation>>,
): Record<string, Operation> {
  /** Finds a node. An evicted node is also found, as long as the receipts name it. */
  const known = (given: string): string => {
    const state = store.state()
    if (nodeOf(state.membership, given) === null)
      for (const { nodeId } of receiptsIn(state.receipts)) if (nodeId === given) return given
    return findNode(state, given).nodeId
  }
  return {
    'secret/explain': (request): SecretExplained => {
      const state = store.state()
      const secret = findSecret(state, text(request.body(), 'secret'))
      return { name: secret.name, readers: readersOf(state, secret, outside.copiesOf(state, secret.id)) }
    },
    'node/blast-radius': async (request): Promise<BlastRadiusAnswer> => {
      const body = request.body()
      const nodeId = known(text(body, 'node'))
      const state = store.state()
      const facts = { node: nodeOf(state.membership, nodeId), locked: keys.locked(), now: now() }
      const steps = stepsAfterTheft(state, nodeId, facts)
      if (body['change'] !== true) return { id: nodeId, steps }
      const after: RadiusStep[] = []
      for (const step of steps) {
        const [path, member] = step.kind === 'identity' || step.kind === 'token' ? CHANGES[step.kind] : [null, '']
        if (path !== null) await cluster[path]?.({ ...request, body: () => ({ [member]: step.id }) })
        // The removal of a manager that could read the key of the root starts a rotation.
        const isRotating = foundedCluster(store.state()).rotation?.policy.isExposed === true
        after.push(path === null && !(step.kind === 'root' && isRotating) ? step : { ...step, done: true })
      }
      return { id: nodeId, steps: after }
    },
  }
}
