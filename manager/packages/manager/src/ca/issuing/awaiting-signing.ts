import { unsignedNodes } from '@leastwise/membership/membership/membership-state.ts'
import type { ClusterStore } from '../../state/store.ts'

/**
 * Returns the nodes whose certificate request is not signed yet. For example, a manager may have crashed after
 * admitting a node and before signing the node's certificate.
 */
export const listNodeIdsAwaitingSigning = (store: ClusterStore): readonly string[] =>
  unsignedNodes(store.state().membership).map(({ nodeId }) => nodeId)
