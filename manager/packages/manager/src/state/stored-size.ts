import { ClusterError } from '@leastwise/contract'

/**
 * The size limit for all secrets and tasks in the log. A snapshot can hold 1 GiB. The remaining space is for nodes,
 * certificates, tokens and evictions.
 */
// Limit: all secrets and tasks, as the log holds them. Beyond it: `CLUSTER_FULL`.
export const MAX_STORED_BYTES: number = 640 * 1024 * 1024

export const jsonByteLength = (value: unknown): number => Buffer.byteLength(JSON.stringify(value))

/**
 * Refuses a change after which the state would not fit into a snapshot.
 *
 * @throws {@link ClusterError} `CLUSTER_FULL`
 */
export function checkStoredSize(bytesBefore: number, bytesAfter: number): void {
  if (bytesAfter <= MAX_STORED_BYTES || bytesAfter <= bytesBefore) return
  throw new ClusterError(
    'CLUSTER_FULL',
    `the secrets and tasks of a cluster take at most ${MAX_STORED_BYTES} bytes in its log; remove some first`,
  )
}
