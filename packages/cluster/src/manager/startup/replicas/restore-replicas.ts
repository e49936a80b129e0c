import { existsSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { EtcdClient } from '@leastwise/raftlog-etcd'
import { ClusterError } from '../../../errors.ts'
import { wrapperFromUnlockKey } from '../../../storage/lock-wrapper.ts'
import { syncDirectory } from '../../../system/own-file.ts'
import { type ClusterToStore, claimDatabase, hasClusterClaim, readClusterClaim } from '../../log/replicas/claim.ts'
import { deriveReplicaKey } from '../../log/replicas/replica-key.ts'
import { replicasUnsupportedError } from '../../log/replicas/replica-keys.ts'
import { removeStopMark } from '../../log/replicas/stop-mark.ts'
import { requireFoundedAuthority } from '../../state/founded-cluster.ts'
import { hasClusterState, statePaths } from '../found.ts'
import { isLocked, openManager } from '../unlocking.ts'
import type { ReplicaLog } from './replica-log.ts'

/** The database into which a manager is restored, and the unlock key of its replicas. */
export interface RestoreDestination {
  readonly log: ReplicaLog
  readonly unlockKey: string
  readonly signal: AbortSignal
}

const clusterExistsError = (): ClusterError =>
  new ClusterError('CLUSTER_EXISTS', 'there is a cluster in this database already; use an empty database')

async function refuseDatabaseWithCluster(client: EtcdClient, signal: AbortSignal): Promise<void> {
  if (hasClusterClaim(await readClusterClaim(client, signal))) throw clusterExistsError()
}

/** Reads the state and the identity of a stopped manager. */
async function readStoppedManager(
  directory: string,
  { log, unlockKey, signal }: RestoreDestination,
): Promise<ClusterToStore> {
  const wrapper = (await isLocked(directory)) ? wrapperFromUnlockKey(Buffer.from(unlockKey)) : null
  const options = { wrapper, shared: null, anchoring: null, now: Date.now, signal }
  const { engine, keys, clusterId, nodeId } = await openManager(directory, options)
  try {
    const state = (await engine.openStore({ signal, fail: () => undefined })).state()
    if (log.clusterId !== null && log.clusterId !== clusterId)
      throw new ClusterError('USAGE', 'the manager belongs to another cluster than clusterId; check both')
    const { roots, rotation } = requireFoundedAuthority(state)
    if (roots[0].privateKey === null || rotation?.target?.root.privateKey === null)
      throw replicasUnsupportedError('a root key outside the log', 'rotate the root into the log first')
    return { clusterId, nodeId, state, index: engine.source.lastIndex, identity: keys.identity() }
  } finally {
    await engine.close()
  }
}

/** @returns false if the database has a cluster. */
async function storeClusterInDatabase(
  client: EtcdClient,
  cluster: ClusterToStore,
  { unlockKey, signal }: RestoreDestination,
): Promise<boolean> {
  // Replicas have written a stop mark if the database was emptied while they ran. The restore replaces the lost data,
  // so the mark is removed.
  if (!hasClusterClaim(await readClusterClaim(client, signal))) await removeStopMark(client, signal)
  return await claimDatabase(client, cluster, deriveReplicaKey(unlockKey), signal)
}

/**
 * Restores a backup into an empty database.
 *
 * @param unpack - Restores the backup into a directory. That copy is encrypted and temporary.
 */
export async function restoreIntoDatabase(
  unpack: (directory: string) => Promise<unknown>,
  destination: RestoreDestination,
): Promise<ClusterToStore> {
  await using client = destination.log.connect()
  await refuseDatabaseWithCluster(client, destination.signal)
  const directory = mkdtempSync(join(tmpdir(), 'leastwise-'))
  try {
    await unpack(directory)
    const cluster = await readStoppedManager(directory, destination)
    if (!(await storeClusterInDatabase(client, cluster, destination))) throw clusterExistsError()
    return cluster
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

/**
 * Moves a stopped manager into an empty database. The manager's log is renamed first, so that no manager of any release
 * can start in the directory while the replicas run. An interrupted move can be repeated.
 */
export async function moveIntoDatabase(directory: string, destination: RestoreDestination): Promise<ClusterToStore> {
  if (!hasClusterState(directory))
    throw new ClusterError('USAGE', 'the directory holds no manager; name the one that should move, or give a backup')
  await using client = destination.log.connect()
  await refuseDatabaseWithCluster(client, destination.signal)
  const { state, log, movedLog } = statePaths(directory)
  const rename = (from: string, to: string): void => {
    renameSync(from, to)
    syncDirectory(state)
  }
  const wasMoved = existsSync(movedLog)
  if (wasMoved) rename(movedLog, log)
  const cluster = await readStoppedManager(directory, destination).catch((error: unknown) => {
    if (wasMoved) rename(log, movedLog)
    throw error
  })
  rename(log, movedLog)
  if (await storeClusterInDatabase(client, cluster, destination)) return cluster
  if (!wasMoved) rename(movedLog, log)
  throw clusterExistsError()
}
