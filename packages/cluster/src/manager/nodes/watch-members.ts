import type { Membership } from '@leastwise/identity'
import type { ClusterState } from '../state/cluster-state.ts'
import { followUntil } from '../state/follow-until.ts'
import type { Store } from '../state/store.ts'

const concerned = (before: ClusterState, after: ClusterState): readonly string[] | null =>
  before.membership === after.membership ? [] : null

/**
 * Yields the membership at once and after each change of it, until the signal aborts. Changes to other parts of the
 * state are ignored.
 */
export const watchMembers = (
  store: Pick<Store, 'follow'>,
  signal: AbortSignal,
): AsyncGenerator<{ readonly membership: Membership }, void, void> =>
  followUntil(store, concerned, { name: '', look: ({ membership }) => ({ membership }) }, signal)
