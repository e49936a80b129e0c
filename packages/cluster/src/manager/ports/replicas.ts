import type { SnapshotSource } from '@leastwise/raftlog'
import type { LogBroker } from '@leastwise/swarm'
import type { PresenceTracker } from '../state/presence-board.ts'

/** The additional parts of an engine whose processes are identical replicas of one manager. */
export interface ReplicaFeatures {
  /** Resolves when this replica has first tried to exchange its list of nodes with the others. */
  readonly introduced: Promise<void>
  /**
   * Makes this the only unlock key, and changes the data key. The call can be repeated after a failure.
   *
   * @throws ClusterError `REPLICA_LACKS_KEY` while another replica runs with another key.
   */
  readonly keepOnlyKey: (unlockKey: string, snapshot: SnapshotSource) => Promise<void>
  /** Returns a reader of task output that asks the replica to which the node is connected. */
  readonly outputThrough: (
    here: Pick<LogBroker, 'read'>,
    presence: Pick<PresenceTracker, 'here' | 'managerOf'>,
  ) => Pick<LogBroker, 'read'>
}
