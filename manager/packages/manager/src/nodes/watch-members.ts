import type { Membership } from '@leastwise/membership/membership/membership-state.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import { followUntilAborted } from '../state/follow-until.ts'
import type { ClusterStore } from '../state/store.ts'

const findFollowersAffectedByMembership = (before: ClusterState, after: ClusterState): readonly string[] | null =>
  before.membership === after.membership ? [] : null

/**
 * Yields the membership immediately, and again after each membership change, until the signal aborts. Other changes of
 * the state are ignored.
 */
export const watchMembers = (
  store: Pick<ClusterStore, 'follow'>,
  signal: AbortSignal,
): AsyncGenerator<{ readonly membership: Membership }, void, void> =>
  followUntilAborted(
    store,
    findFollowersAffectedByMembership,
    { name: '', look: ({ membership }) => ({ membership }) },
    signal,
  )
