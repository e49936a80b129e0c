import type { EtcdClient } from '@leastwise/raftlog-etcd'

/** A database that holds all state of a manager, so that identical replicas need no disk. `postgresLog` returns it. */
export interface ReplicaLog {
  readonly kind: 'replicas'
  /** Opens a connection, which the caller closes. */
  readonly connect: () => EtcdClient
  /** The cluster that the database must hold. With null, an empty database gets a new cluster. */
  readonly clusterId: string | null
  /** The number of the stop mark that the operator accepts, or null. */
  readonly acceptRollback: number | null
}

export const isReplicaLog = (log: object | null | undefined): log is ReplicaLog =>
  (log as Partial<ReplicaLog> | null | undefined)?.kind === 'replicas'
