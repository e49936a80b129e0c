import { changedNodes, type Membership, nodeOf } from '@leastwise/identity'
import type { PresenceBoard } from '../state/presence-board.ts'
import type { Store } from '../state/store.ts'
import { watchMembers } from './watch-members.ts'

export interface ForgettingPresence {
  readonly store: Store
  readonly presence: Pick<PresenceBoard, 'forget'>
  readonly signal: AbortSignal
}

/**
 * Removes the connection state of nodes that are no longer members, until the signal aborts. Otherwise the stored
 * states would grow without limit in a cluster whose nodes often change.
 */
export async function forgetPresence({ store, presence, signal }: ForgettingPresence): Promise<void> {
  let seen: Membership | null = null
  for await (const { membership } of watchMembers(store, signal)) {
    if (seen !== null)
      for (const nodeId of changedNodes(seen, membership))
        if (nodeOf(membership, nodeId) === null) presence.forget(nodeId)
    seen = membership
  }
}
