import type { EtcdClient } from '@leastwise/raftlog-etcd'
import { ClusterError } from '../../../errors.ts'

const clusterClaim = '/leastwise-orchestrator/cluster'

type Change = Parameters<EtcdClient['txn']>[0]['success'][number]

/** Applies a change only if no cluster is registered in this etcd. */
async function whileUnclaimed(
  etcd: EtcdClient,
  change: Change,
  options: { readonly signal: AbortSignal },
): Promise<void> {
  const compare = [{ key: clusterClaim, target: 'version', is: '=', value: 0n }] as const
  const { succeeded } = await etcd.txn({ compare, success: [change] }, options)
  if (!succeeded) throw clusterExists()
}

/**
 * Registers the cluster in this etcd. One etcd holds only one Leastwise cluster.
 *
 * @throws {@link ClusterError} `CLUSTER_EXISTS` if it holds one already.
 */
export async function claimCluster(
  etcd: EtcdClient,
  clusterId: string,
  options: { readonly signal: AbortSignal },
): Promise<void> {
  await whileUnclaimed(etcd, { kind: 'put', key: clusterClaim, value: new TextEncoder().encode(clusterId) }, options)
}

const clusterExists = (): ClusterError =>
  new ClusterError(
    'CLUSTER_EXISTS',
    'there is a cluster in this etcd already; join it with --join HOST:PORT and a manager token, or use another etcd',
  )

/** Returns the id of the cluster that is registered in this etcd, or null. */
export async function claimedCluster(
  etcd: EtcdClient,
  options: { readonly signal: AbortSignal },
): Promise<string | null> {
  const { kvs } = await etcd.range({ key: clusterClaim }, options)
  return kvs[0] === undefined ? null : new TextDecoder().decode(kvs[0].value)
}

/** @throws {@link ClusterError} `CLUSTER_EXISTS` */
export async function refuseSecondCluster(etcd: EtcdClient, options: { readonly signal: AbortSignal }): Promise<void> {
  if ((await claimedCluster(etcd, options)) !== null) throw clusterExists()
}

/**
 * Removes all keys below a path, but only if no cluster is registered in this etcd. An interrupted restore leaves such
 * keys.
 *
 * @throws {@link ClusterError} `CLUSTER_EXISTS`
 */
export async function dropUnclaimed(
  etcd: EtcdClient,
  path: string,
  options: { readonly signal: AbortSignal },
): Promise<void> {
  // '0' is the character after '/', so the range has exactly the keys below the path.
  await whileUnclaimed(etcd, { kind: 'delete', key: `${path}/`, end: `${path}0` }, options)
}
