import { comesFromRoots, isRootVouchedFor, parseTrustBundle } from '@leastwise/identity'
import { systemVerifier } from '@leastwise/identity/node'
import { ClusterError } from '../../errors.ts'
import { emptyCluster, evolve } from './cluster-decider.ts'
import type { ClusterEvent, ClusterState } from './cluster-state.ts'
import { eventsIn, isKept, readEvents } from './event-kinds.ts'

/**
 * Whether an event may be there at all. That it is in the log says that somebody could write it and no more: a manager without the key of the root can bring in no
 * root, and found no cluster where there is one.
 */
function mayBe({ authority }: ClusterState, change: ClusterEvent): boolean {
  if (change.part !== 'authority') return true
  const { event } = change
  if (event.type === 'authority-founded') return authority.phase === 'unfounded'
  if (event.type === 'lifetime-set' || authority.phase === 'unfounded') return true
  // An intermediate that was brought along is signed by the root, too, and its key is in the log: whoever reads that could make a root of it.
  if (event.type === 'rotation-started' && (authority.roots[0].intermediates ?? []).length > 0) return false
  return isRootVouchedFor(authority, event, systemVerifier)
}

/** The state after an entry, and which of its events count, each judged on what those before it made. All managers leave out the same ones. */
export function afterEntry(
  before: ClusterState,
  data: Uint8Array,
): { readonly state: ClusterState; readonly events: readonly ClusterEvent[] } {
  let state = before
  const events = eventsIn(data).filter((event) => {
    if (isKept(event) || !mayBe(state, event)) return false
    state = evolve(state, event)
    return true
  })
  return { state, events }
}

/**
 * The state that a snapshot holds.
 *
 * @throws {@link ClusterError} `ROOT_NOT_VOUCHED`
 */
export function inSnapshot(data: Uint8Array): ClusterState {
  let state = emptyCluster
  for (const event of readEvents(data)) {
    if (!mayBe(state, event)) throw strangeRoot()
    state = evolve(state, event)
  }
  return state
}

/**
 * Refuses a state whose root does not come from those that the reader trusted when it last looked.
 *
 * @throws {@link ClusterError} `ROOT_NOT_VOUCHED`
 */
export function checkRoots({ authority }: ClusterState, trustBundle: string): void {
  if (authority.phase === 'unfounded') return
  if (!comesFromRoots(authority, parseTrustBundle(trustBundle).roots, systemVerifier)) throw strangeRoot()
}

const strangeRoot = (): ClusterError =>
  new ClusterError(
    'ROOT_NOT_VOUCHED',
    'the log has a root that is not signed by one that this manager trusts; find out who can write to it, and restore it from a backup',
  )
