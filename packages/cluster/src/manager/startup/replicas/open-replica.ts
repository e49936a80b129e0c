import { RaftLogError } from '@leastwise/raftlog'
import type { EtcdClient } from '@leastwise/raftlog-etcd'
import { ClusterError } from '../../../errors.ts'
import { claimDatabase, isClaimed, openClaimedLog, readClaim, switchToKey } from '../../log/replicas/claim.ts'
import { createReplicaParts } from '../../log/replicas/replica-engine.ts'
import { deriveReplicaKey, type ReplicaKey } from '../../log/replicas/replica-key.ts'
import type { Rows } from '../../log/replicas/rows.ts'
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

/** Opens the manager in a database. The first replica founds the cluster. */
export async function openReplica(
  { log, unlockKeys, isVisitor }: ReplicaSettings,
  founding: Founding,
): Promise<Opened> {
  const { directory, signal } = founding
  // Otherwise an empty database would silently take the place of that manager's cluster.
  if (directory !== undefined && isFounded(directory))
    throw new ClusterError(
      'ENGINE_DIFFERS',
      'the directory holds a manager; move it into the database with restoreManager, and then leave the directory out',
    )
  const first = deriveReplicaKey(unlockKeys[0])
  const keys = [first, ...unlockKeys.slice(1).map(deriveReplicaKey)]
  const client = log.connect()
  const read = async (): Promise<Rows> => {
    const claim = await readClaim(client, signal)
    const mark = stopMarkIn(claim)
    if (mark !== null && mark !== log.acceptRollback) throw rolledBack(mark)
    return claim
  }
  try {
    let claim = await read()
    if (!isClaimed(claim)) {
      if (log.clusterId !== null || isVisitor)
        throw new RaftLogError('LOG_MISSING', 'the database holds no cluster; check its address, or restore a backup')
      if (stopMarkIn(claim) !== null) await removeStopMark(client, signal)
      await found(client, first, founding)
      claim = await read()
    }
    const claimed = await openClaimedLog(client, claim, keys, signal)
    const { clusterId, nodeId } = claimed
    try {
      if (log.clusterId !== null && log.clusterId !== clusterId)
        throw new ClusterError('CLUSTER_EXISTS', 'the database holds another cluster than clusterId; check its address')
      if (stopMarkIn(claim) !== null) await removeStopMark(client, signal)
      if (claimed.key !== first) await switchToKey(claimed, first, signal)
    } catch (error) {
      await claimed.log.close()
      throw error
    }
    return { clusterId, nodeId, ...createReplicaParts({ ...claimed, key: first }, log.connect) }
  } catch (error) {
    await client.close()
    throw error
  }
}
