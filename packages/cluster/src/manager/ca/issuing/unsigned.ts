import { unsignedNodes } from '@leastwise/identity'
import type { ClusterStore } from '../../state/store.ts'

/** Returns the nodes with a pending request. A crash may have come between admitting a node and signing for it. */
export const listUnsignedNodeIds = (store: ClusterStore): readonly string[] =>
  unsignedNodes(store.state().membership).map(({ nodeId }) => nodeId)
