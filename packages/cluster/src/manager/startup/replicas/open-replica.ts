import type { EtcdClient } from '@leastwise/raftlog-etcd'
import { ClusterError, errorCodeOf } from '../../../errors.ts'
import { noClusterError } from '../../../storage/postgres/database.ts'
import { prepareLogAfterRollback } from '../../log/etcd/accept-rollback.ts'
import {
  claimDatabase,
  hasClusterClaim,
  type OpenedReplicaLog,
  openClaimedReplicaLog,
  readClusterClaim,
  rewordErrorForPostgres,
  switchToUnlockKey,
} from '../../log/replicas/claim.ts'
import { advanceAnchor, toAnchorRequirements } from '../../log/replicas/replica-anchor.ts'
import { createReplicaComponents, type ReplicaDependencies } from '../../log/replicas/replica-engine.ts'
import { deriveReplicaKey, type ReplicaKey } from '../../log/replicas/replica-key.ts'
import { readStopMark, removeStopMark, rolledBackError } from '../../log/replicas/stop-mark.ts'
import { decideCluster, emptyCluster, evolveCluster } from '../../state/cluster-decider.ts'
import { openNewClusterAuthority, readCurrentTimeIfPlausible } from '../first-start.ts'
import { hasClusterState } from '../found.ts'
import { createNewCluster } from '../genesis.ts'
import type { ManagerSettings } from '../manager-settings.ts'
import type { UnlockedManager } from '../unlocking.ts'
import type { ReplicaSettings } from './replica-settings.ts'

type NewClusterSettings = Pick<ManagerSettings, 'directory' | 'ownCa' | 'signal'>

/**
 * Founds a cluster in memory. Stores the cluster in the database, unless another replica has already stored a cluster.
 */
async function createClusterInDatabase(
  client: EtcdClient,
  key: ReplicaKey,
  { ownCa, signal }: NewClusterSettings,
): Promise<void> {
  const now = readCurrentTimeIfPlausible()
  const authority = await openNewClusterAuthority({ ownCa, signal, externalCa: null, rootSigner: null }, now)
  const { orders, ...cluster } = await createNewCluster(now, {
    signal,
    tokensFor: [],
    ...(authority === null ? {} : { authority }),
  })
  const state = decideCluster(emptyCluster, orders).reduce(evolveCluster, emptyCluster)
  await claimDatabase(client, { ...cluster, state, index: 1n }, key, signal)
}

/** The error codes which show that the log does not continue from the position in the rollback anchor. */
const ROLLBACK_ERROR_CODES = ['LOG_ROLLED_BACK', 'LOG_UNCONFIRMED', 'ROSTER_NOT_AUTHENTIC']

/**
 * Opens the log with the first unlock key. Throws if a stop mark or the rollback anchor shows a rollback that the
 * operator has not accepted.
 */
async function openReplicaLog(
  client: EtcdClient,
  { log: { clusterId: wanted, rollbackAnchor: anchor, acceptRollback }, isVisitor }: ReplicaSettings,
  keys: readonly [ReplicaKey, ...ReplicaKey[]],
  founding: NewClusterSettings,
): Promise<OpenedReplicaLog & Pick<ReplicaDependencies, 'remember'>> {
  const [first] = keys
  const { signal } = founding
  // The anchor is read before the database, so a database that was not rolled back is never older than the anchor.
  const head = (await anchor?.read({ signal })) ?? null
  let claim = await readClusterClaim(client, signal)
  const mark = readStopMark(claim)
  // `number` is what the operator must pass to accept a rollback. With a rollback anchor, the number is the anchor's
  // next epoch, which works only once. The stop mark's number is not used then, because the database could present an
  // old mark again.
  const number = head === null ? mark : head.epoch + 1
  const isAccepted = number !== null && number === acceptRollback
  if (mark !== null && !isAccepted) throw rolledBackError(number)
  if (!hasClusterClaim(claim)) {
    if (wanted !== null || head !== null || isVisitor) throw noClusterError()
    if (mark !== null) await removeStopMark(client, signal)
    await createClusterInDatabase(client, first, founding)
    claim = await readClusterClaim(client, signal)
    if (!hasClusterClaim(claim)) throw rolledBackError(readStopMark(claim))
  }
  const anchored = head === null || isAccepted ? null : toAnchorRequirements(head)
  const claimed = await openClaimedReplicaLog(client, claim, keys, { anchored, signal }).catch((error: unknown) => {
    throw anchored !== null && ROLLBACK_ERROR_CODES.includes(errorCodeOf(error) ?? '') ? rolledBackError(number) : error
  })
  const epoch = (head?.epoch ?? 1) + (head !== null && isAccepted ? 1 : 0)
  const remember = async (until: AbortSignal): Promise<void> => {
    if (anchor !== null) await advanceAnchor(anchor, claimed, epoch, until)
  }
  try {
    if ([wanted, head?.clusterId].some((id) => (id ?? claimed.clusterId) !== claimed.clusterId))
      throw new ClusterError(
        'CLUSTER_EXISTS',
        'the database holds another cluster than clusterId or the anchor names; check its address',
      )
    if (isAccepted) await prepareLogAfterRollback(claimed.log, { signal })
    if (mark !== null) await removeStopMark(client, signal)
    if (claimed.key !== first) await switchToUnlockKey(claimed, first, signal)
    await remember(signal)
  } catch (error) {
    await claimed.log.close()
    throw error
  }
  return { ...claimed, key: first, remember }
}

/** Opens a manager whose state is in a database. The first replica founds the cluster. */
export async function openReplica(settings: ReplicaSettings, founding: NewClusterSettings): Promise<UnlockedManager> {
  const { directory } = founding
  // The directory must not hold a manager. Otherwise a new cluster in an empty database would silently replace that
  // manager's cluster.
  if (directory !== undefined && hasClusterState(directory))
    throw new ClusterError(
      'ENGINE_DIFFERS',
      'the directory holds a manager; move it into the database with restoreManager, and then leave the directory out',
    )
  const first = deriveReplicaKey(settings.unlockKeys[0])
  const others = settings.unlockKeys.slice(1).map(deriveReplicaKey)
  const client = settings.log.connect({ mustExist: settings.isVisitor || settings.log.clusterId !== null })
  try {
    const claimed = await openReplicaLog(client, settings, [first, ...others], founding)
    const { clusterId, nodeId, remember } = claimed
    return { clusterId, nodeId, ...createReplicaComponents(claimed, { connect: settings.log.connect, remember }) }
  } catch (error) {
    await client.close()
    throw rewordErrorForPostgres(error)
  }
}
