import { unsignedNodes } from '@leastwise/identity'
import type { Store } from '../../state/store.ts'

/** Returns the nodes with a pending request. A crash may have come between admitting a node and signing for it. */
export const unsignedIn = (store: Store): readonly string[] =>
  unsignedNodes(store.state().membership).map(({ nodeId }) => nodeId)
