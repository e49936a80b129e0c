import { ClusterError } from '@leastwise/contract'
import type { EtcdClient } from '@leastwise/raftlog-etcd'

const CLUSTER_CLAIM_KEY = '/leastwise-orchestrator/cluster'

type EtcdChange = Parameters<EtcdClient['txn']>[0]['success'][number]

/** Applies a change only if no cluster is registered in this etcd. */
async function applyIfEtcdHasNoCluster(
  etcd: EtcdClient,
  change: EtcdChange,
  options: { readonly signal: AbortSignal },
): Promise<void> {
  const compare = [{ key: CLUSTER_CLAIM_KEY, target: 'version', is: '=', value: 0n }] as const
  const { succeeded } = await etcd.txn({ compare, success: [change] }, options)
  if (!succeeded) throw clusterExistsError()
}

/**
 * Registers the cluster in this etcd. One etcd holds only one Leastwise cluster.
 *
 * @throws {@link ClusterError} `CLUSTER_EXISTS` if this etcd already holds a cluster.
 */
export async function claimCluster(
  etcd: EtcdClient,
  clusterId: string,
  options: { readonly signal: AbortSignal },
): Promise<void> {
  await applyIfEtcdHasNoCluster(
    etcd,
    { kind: 'put', key: CLUSTER_CLAIM_KEY, value: new TextEncoder().encode(clusterId) },
    options,
  )
}

const clusterExistsError = (): ClusterError =>
  new ClusterError(
    'CLUSTER_EXISTS',
    'there is a cluster in this etcd already; join it with --join HOST:PORT and a manager token, or use another etcd',
  )

/** Returns the id of the cluster that is registered in this etcd, or null. */
export async function readClaimedClusterId(
  etcd: EtcdClient,
  options: { readonly signal: AbortSignal },
): Promise<string | null> {
  const { kvs } = await etcd.range({ key: CLUSTER_CLAIM_KEY }, options)
  return kvs[0] === undefined ? null : new TextDecoder().decode(kvs[0].value)
}

/** @throws {@link ClusterError} `CLUSTER_EXISTS` */
export async function checkEtcdHasNoCluster(
  etcd: EtcdClient,
  options: { readonly signal: AbortSignal },
): Promise<void> {
  if ((await readClaimedClusterId(etcd, options)) !== null) throw clusterExistsError()
}

/**
 * Removes all keys below a path, but only if no cluster is registered in this etcd. An interrupted restore leaves such
 * keys.
 *
 * @throws {@link ClusterError} `CLUSTER_EXISTS`
 */
export async function deleteKeysIfEtcdHasNoCluster(
  etcd: EtcdClient,
  path: string,
  options: { readonly signal: AbortSignal },
): Promise<void> {
  // '0' is the character after '/', so the range has exactly the keys below the path.
  await applyIfEtcdHasNoCluster(etcd, { kind: 'delete', key: `${path}/`, end: `${path}0` }, options)
}
