import { RaftLogError } from '@leastwise/raftlog'
import type { EtcdClient } from '@leastwise/raftlog-etcd'
import { ClusterError, codeOf } from '../../../errors.ts'
import { acceptRollbackOf } from '../../log/etcd/accept-rollback.ts'
import {
  type ClaimedLog,
  claimDatabase,
  isClaimed,
  namePostgres,
  openClaimedLog,
  readClaim,
  switchToKey,
} from '../../log/replicas/claim.ts'
import { advanceAnchor, anchoredBy } from '../../log/replicas/replica-anchor.ts'
import { createReplicaParts, type ReplicaPorts } from '../../log/replicas/replica-engine.ts'
import { deriveReplicaKey, type ReplicaKey } from '../../log/replicas/replica-key.ts'
import { removeStopMark, rolledBack, stopMarkIn } from '../../log/replicas/stop-mark.ts'
import { decide, emptyCluster, evolve } from '../../state/cluster-decider.ts'
import { authorityOf, foundingTime } from '../first-start.ts'
import { isFounded } from '../found.ts'
import { newCluster } from '../genesis.ts'
import type { ManagerSettings } from '../manager-settings.ts'
import type { Opened } from '../unlocking.ts'
import type { ReplicaSettings } from './replica-settings.ts'

type Founding = Pick<ManagerSettings, 'directory' | 'ownCa' | 'signal'>

/** Founds a cluster in memory, and stores it unless another replica was faster. */
async function found(client: EtcdClient, key: ReplicaKey, { ownCa, signal }: Founding): Promise<void> {
  const now = foundingTime()
  const authority = await authorityOf({ ownCa, signal, externalCa: null, rootSigner: null }, now)
  const { orders, ...cluster } = await newCluster(now, {
    signal,
    tokensFor: [],
    ...(authority === null ? {} : { authority }),
  })
  const state = decide(emptyCluster, orders).reduce(evolve, emptyCluster)
  await claimDatabase(client, { ...cluster, state, index: 1n }, key, signal)
}

/** The error codes which show that the log does not continue from the position in the rollback anchor. */
const NOT_ANCHORED = ['LOG_ROLLED_BACK', 'LOG_UNCONFIRMED', 'ROSTER_NOT_AUTHENTIC']

/** Opens the log under the first key, unless a stop mark or the anchor shows a rollback that is not accepted. */
async function openLog(
  client: EtcdClient,
  { log: { clusterId: wanted, rollbackAnchor: anchor, acceptRollback }, isVisitor }: ReplicaSettings,
  keys: readonly [ReplicaKey, ...ReplicaKey[]],
  founding: Founding,
): Promise<ClaimedLog & Pick<ReplicaPorts, 'remember'>> {
  const [first] = keys
  const { signal } = founding
  // The anchor is read before the database, so a database that was not rolled back is never older than the anchor.
  const head = (await anchor?.read({ signal })) ?? null
  let claim = await readClaim(client, signal)
  const mark = stopMarkIn(claim)
  // With an anchor, the number to accept is the anchor's next epoch, which works only once. The database could present
  // an old stop mark again.
  const number = head === null ? mark : head.epoch + 1
  const isAccepted = number !== null && number === acceptRollback
  if (mark !== null && !isAccepted) throw rolledBack(number)
  if (!isClaimed(claim)) {
    if (wanted !== null || head !== null || isVisitor)
      throw new RaftLogError('LOG_MISSING', 'the database holds no cluster; check its address, or restore a backup')
    if (mark !== null) await removeStopMark(client, signal)
    await found(client, first, founding)
    claim = await readClaim(client, signal)
    if (!isClaimed(claim)) throw rolledBack(stopMarkIn(claim))
  }
  const anchored = head === null || isAccepted ? null : anchoredBy(head)
  const claimed = await openClaimedLog(client, claim, keys, { anchored, signal }).catch((error: unknown) => {
    throw anchored !== null && NOT_ANCHORED.includes(codeOf(error) ?? '') ? rolledBack(number) : error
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
    if (isAccepted) await acceptRollbackOf(claimed.log, { signal })
    if (mark !== null) await removeStopMark(client, signal)
    if (claimed.key !== first) await switchToKey(claimed, first, signal)
    await remember(signal)
  } catch (error) {
    await claimed.log.close()
    throw error
  }
  return { ...claimed, key: first, remember }
}

/** Opens the manager in a database. The first replica founds the cluster. */
export async function openReplica(settings: ReplicaSettings, founding: Founding): Promise<Opened> {
  const { directory } = founding
  // The directory must not hold a manager. Otherwise a new cluster in an empty database would silently replace that
  // manager's cluster.
  if (directory !== undefined && isFounded(directory))
    throw new ClusterError(
      'ENGINE_DIFFERS',
      'the directory holds a manager; move it into the database with restoreManager, and then leave the directory out',
    )
  const first = deriveReplicaKey(settings.unlockKeys[0])
  const others = settings.unlockKeys.slice(1).map(deriveReplicaKey)
  const client = settings.log.connect()
  try {
    const claimed = await openLog(client, settings, [first, ...others], founding)
    const { clusterId, nodeId, remember } = claimed
    return { clusterId, nodeId, ...createReplicaParts(claimed, { connect: settings.log.connect, remember }) }
  } catch (error) {
    await client.close()
    throw namePostgres(error)
  }
}
