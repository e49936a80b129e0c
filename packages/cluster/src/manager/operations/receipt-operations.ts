import { foundedCluster } from '../ca/issuing/issuing.ts'
import { signedReceipts } from '../secrets/receipts-file.ts'
import type { Operation, Parts } from '../server/operator-server.ts'
import type { OperationContext } from './operations.ts'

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
