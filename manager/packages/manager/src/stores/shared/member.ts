import type { KeyValueStore, SharedLog } from '@leastwise/raftlog-etcd'
import type { ManagerKeys } from '../../keys/manager-keys.ts'
import type { WriteTurns } from './write-turns.ts'

/** The name of the cluster's log in the store. */
export const CLUSTER_LOG_ID = 'cluster'

/** The name of the key file entry that holds a manager's membership in the log in etcd. */
export const MEMBERSHIP_ENTRY_NAME = 'etcd-member'

/** This manager as a member of the shared log, in etcd or PostgreSQL. */
export interface SharedLogAccess {
  readonly nodeId: string
  readonly client: KeyValueStore
  readonly log: SharedLog
  readonly keys: ManagerKeys
  readonly turns: WriteTurns
}
