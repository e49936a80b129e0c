import { ClusterError } from '@leastwise/contract'
import { parseTrustBundle } from '@leastwise/identity/certificate/trust-bundle.ts'
import { systemVerifier } from '@leastwise/identity/node/signer.ts'
import { comesFromRoots, isRootVouchedFor } from '@leastwise/membership/rotation/vouched-root.ts'
import { emptyCluster, evolveCluster } from '../cluster-decider.ts'
import type { ClusterEvent, ClusterState } from '../cluster-state.ts'
import { decodeEvents, isSnapshotOnly, readEvents } from './event-kinds.ts'

/**
 * Whether an event from the log is allowed in this state. This check is needed because any manager with write access
 * can add an event. A manager without the root key must not add a root, or create a new cluster in a log that already
 * has one.
 */
function isEventAllowed({ authority }: ClusterState, change: ClusterEvent): boolean {
  if (change.part !== 'authority') return true
  const { event } = change
  if (event.type === 'authority-founded') return authority.phase === 'unfounded'
  if (event.type === 'lifetime-set' || authority.phase === 'unfounded') return true
  // A cluster with an imported intermediate accepts no root rotation. The root has signed that intermediate, and the
  // intermediate's key is in the log. So anyone who can read the log could use that key to forge a new root.
  if (event.type === 'rotation-started' && (authority.roots[0].intermediates ?? []).length > 0) return false
  return isRootVouchedFor(authority, event, systemVerifier)
}

/**
 * Returns the state after an entry, and the events of the entry that are valid. Each event is validated against the
 * state that the previous ones produced. All managers skip the same events.
 */
export function applyEntry(
  before: ClusterState,
  data: Uint8Array,
): { readonly state: ClusterState; readonly events: readonly ClusterEvent[] } {
  let state = before
  const events = decodeEvents(data).filter((event) => {
    if (isSnapshotOnly(event) || !isEventAllowed(state, event)) return false
    state = evolveCluster(state, event)
    return true
  })
  return { state, events }
}

/**
 * Decodes the state in a snapshot.
 *
 * @throws {@link ClusterError} `ROOT_NOT_VOUCHED`
 */
export function decodeClusterSnapshot(data: Uint8Array): ClusterState {
  let state = emptyCluster
  for (const event of readEvents(data)) {
    if (!isEventAllowed(state, event)) throw untrustedRootError()
    state = evolveCluster(state, event)
  }
  return state
}

/**
 * Refuses a state whose root does not descend from the roots that this manager trusted when it last read the log.
 *
 * @throws {@link ClusterError} `ROOT_NOT_VOUCHED`
 */
export function checkRootIsTrusted({ authority }: ClusterState, trustBundle: string): void {
  if (authority.phase === 'unfounded') return
  if (!comesFromRoots(authority, parseTrustBundle(trustBundle).roots, systemVerifier)) throw untrustedRootError()
}

const untrustedRootError = (): ClusterError =>
  new ClusterError(
    'ROOT_NOT_VOUCHED',
    'the log has a root that is not signed by one that this manager trusts; find out who can write to it, and restore it from a backup',
  )
