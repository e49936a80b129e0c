import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { ClusterError } from '@leastwise/contract'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import type { AnyManagerOptions } from './manager-options.ts'

type ExpectedCluster = Pick<AnyManagerOptions, 'clusterId'>

/** Warns of a new cluster beside a CA of the blocks. A program may run both in one place, so this is no error. */
export const warnOfSecondCluster = (place: string): void =>
  process.emitWarning(
    `${place} holds a CA of openCa, and openManager founds another cluster beside it, without its nodes, evictions and secrets; there is no move between the two, so let each machine join the manager with a new token`,
    { code: 'LEASTWISE_SECOND_CLUSTER' },
  )

/**
 * Call this before a cluster is founded in an empty directory.
 *
 * @throws RaftLogError `LOG_MISSING` if the option `clusterId` names an existing cluster.
 */
export function checkMayFoundCluster({ clusterId }: ExpectedCluster, directory: string): void {
  if (clusterId !== undefined)
    throw new RaftLogError(
      'LOG_MISSING',
      `${directory} holds no cluster, and the cluster ${clusterId} is expected; check the path and its volume, or restore a backup`,
    )
  if (existsSync(join(directory, 'ca.state'))) warnOfSecondCluster(directory)
}

/** @throws ClusterError `CLUSTER_EXISTS` if the option `clusterId` names another cluster than the stored one. */
export function checkIsExpectedCluster({ clusterId }: ExpectedCluster, stored: string): void {
  if (clusterId !== undefined && clusterId !== stored)
    throw new ClusterError(
      'CLUSTER_EXISTS',
      `this manager belongs to the cluster ${stored}, and the cluster ${clusterId} is expected; check where its state is`,
    )
}
