import { changedNodes, type Membership, nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import type { PresenceTracker } from '../state/nodes/presence-tracker.ts'
import type { ClusterStore } from '../state/store.ts'
import { watchMembers } from './watch-members.ts'

export interface ForgetPresenceOptions {
  readonly store: ClusterStore
  readonly presence: Pick<PresenceTracker, 'forget'>
  readonly signal: AbortSignal
}

/**
 * Removes the connection state of nodes that are no longer members, until the signal aborts. Otherwise the stored
 * states would grow without limit in a cluster whose nodes often change.
 */
export async function forgetPresenceOfRemovedNodes({ store, presence, signal }: ForgetPresenceOptions): Promise<void> {
  let seen: Membership | null = null
  for await (const { membership } of watchMembers(store, signal)) {
    if (seen !== null)
      for (const nodeId of changedNodes(seen, membership))
        if (nodeOf(membership, nodeId) === null) presence.forget(nodeId)
    seen = membership
  }
}
