import type { Clock } from '@leastwise/base'
import { systemClock } from '@leastwise/base/node/clock.ts'
import { ClusterError } from '@leastwise/contract'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { changedNodes, isEvicted, type Membership, nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { createTrigger, type Trigger } from '@leastwise/membership/renewal/trigger.ts'
import type { ManagerComponents } from '../ports/components.ts'
import type { PeerAuthorization } from './peer-authorization.ts'
import { watchMembers } from './watch-members.ts'

export interface MembershipWatchOptions
  extends Pick<ManagerComponents, 'nodeId' | 'recheck' | 'store'>,
    Pick<PeerAuthorization, 'beginGrace'> {
  readonly signal: AbortSignal
  /** The default is the system's `sleep`. */
  readonly sleep?: Clock['sleep']
}

/**
 * How long a node may keep streams open with its old certificate after it has switched to a new certificate. For new
 * calls, there is no such grace period.
 */
export const SUPERSEDED_CERTIFICATE_GRACE_MS = 30_000

/** The connections are checked once for all renewals that occur within this many milliseconds. */
const CONNECTION_RECHECK_BATCH_WINDOW_MS = 1000

type AuthorizationLoss = 'standing' | 'superseded'

const LOSSES_ASSUMED_AT_FIRST_CHECK: ReadonlySet<AuthorizationLoss> = new Set(['standing'])

/**
 * Returns the kinds of authorization that existing members have lost between two states. `standing` means that a node
 * was removed, changed its role, or had a certificate revoked. `superseded` means that a node's earlier certificate is
 * no longer accepted, which is routine when the node connects with a newer one. A join causes no loss.
 */
function findAuthorizationLosses(before: Membership, after: Membership): ReadonlySet<AuthorizationLoss> {
  const lost = new Set<AuthorizationLoss>()
  for (const nodeId of changedNodes(before, after)) {
    const [had, has] = [nodeOf(before, nodeId), nodeOf(after, nodeId)]
    if (had === null) continue
    if (has?.role !== had.role || has.roleEpoch !== had.roleEpoch) lost.add('standing')
    if (has === null) continue
    const isLostFrom = (list: readonly { readonly serial: string }[]): boolean =>
      had.accepted?.some(({ serial }) => !list.some((each) => each.serial === serial)) === true
    // A certificate is missing from the node's list if it was revoked by serial number, because its key was exposed.
    if (has.certificates.length < had.certificates.length || isLostFrom(has.certificates)) lost.add('standing')
    if (isLostFrom(has.accepted ?? [])) lost.add('superseded')
  }
  return lost
}

/**
 * Closes each connection that uses a superseded certificate, after a separate grace period for each connection. Runs
 * until the signal aborts.
 */
async function closeSupersededConnections(options: MembershipWatchOptions, wake: Trigger['wake']): Promise<never> {
  const { signal, recheck, beginGrace, sleep = systemClock.sleep } = options
  for (;;) {
    await wake({ signal })
    recheck()
    const end = beginGrace()
    sleep(SUPERSEDED_CERTIFICATE_GRACE_MS, { signal }).then(
      () => {
        end()
        recheck()
      },
      () => undefined,
    )
    await sleep(CONNECTION_RECHECK_BATCH_WINDOW_MS, { signal })
  }
}

/**
 * Closes the connections of nodes that another manager evicted, until the signal fires.
 *
 * @throws {@link IdentityError} `NODE_EVICTED` when this manager itself was evicted, {@link ClusterError}
 * `NODE_DEMOTED` when it was demoted.
 */
export async function watchMembership(options: MembershipWatchOptions): Promise<void> {
  const { store, nodeId, signal, recheck } = options
  const superseded = createTrigger()
  closeSupersededConnections(options, superseded.wake).catch(() => undefined)
  let seen: Membership | null = null
  for await (const { membership } of watchMembers(store, signal)) {
    const lost = seen === null ? LOSSES_ASSUMED_AT_FIRST_CHECK : findAuthorizationLosses(seen, membership)
    seen = membership
    if (lost.has('superseded')) superseded.request()
    if (!lost.has('standing')) continue
    recheck()
    if (isEvicted(membership, nodeId))
      throw new IdentityError('NODE_EVICTED', 'this manager was removed from the cluster; wipe its data directory')
    if (nodeOf(membership, nodeId)?.role === 'worker')
      throw new ClusterError(
        'NODE_DEMOTED',
        'this manager was made a worker; remove it with node rm, wipe its data directory and join again',
      )
  }
}
