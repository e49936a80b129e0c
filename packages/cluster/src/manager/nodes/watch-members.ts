import type { Membership } from '@leastwise/identity'
import type { ClusterState } from '../state/cluster-state.ts'
import { followUntilAborted } from '../state/follow-until.ts'
import type { ClusterStore } from '../state/store.ts'

const followersOfMembershipChange = (before: ClusterState, after: ClusterState): readonly string[] | null =>
  before.membership === after.membership ? [] : null

/**
 * Yields the membership at once and after each change of it, until the signal aborts. Changes to other parts of the
 * state are ignored.
 */
export const watchMembers = (
  store: Pick<ClusterStore, 'follow'>,
  signal: AbortSignal,
): AsyncGenerator<{ readonly membership: Membership }, void, void> =>
  followUntilAborted(
    store,
    followersOfMembershipChange,
    { name: '', look: ({ membership }) => ({ membership }) },
    signal,
  )
