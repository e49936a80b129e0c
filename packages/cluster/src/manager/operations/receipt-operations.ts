import type { Operation, Parts } from '../../contract/operator-request.ts'
import { signedReceipts } from '../secrets/receipts-file.ts'
import { foundedCluster } from '../state/founded-cluster.ts'
import type { OperationContext } from './operation-context.ts'

export const receiptOperations = ({
  store,
  keys,
  now,
}: Pick<OperationContext, 'keys' | 'now' | 'store'>): Record<string, Operation> => ({
  'secret/receipts': (): Parts => {
    const state = store.state()
    const { clusterId } = foundedCluster(state)
    return () => signedReceipts(state.receipts, { clusterId, identity: keys.identity(), now: now() })
  },
})
