import type { Membership } from '@leastwise/identity'
import type { ClusterState } from '../state/cluster-state.ts'
import { followUntil } from '../state/follow-until.ts'
import type { Store } from '../state/store.ts'

const concerned = (before: ClusterState, after: ClusterState): readonly string[] | null =>
  before.membership === after.membership ? [] : null

/** The members now and again after their changes, until the signal fires. Changes of work wake nobody here. */
export const watchMembers = (
  store: Pick<Store, 'follow'>,
  signal: AbortSignal,
): AsyncGenerator<{ readonly membership: Membership }, void, void> =>
  followUntil(store, concerned, { name: '', look: ({ membership }) => ({ membership }) }, signal)
