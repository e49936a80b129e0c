import { errorCodeOf } from '../errors.ts'
import type { AnnounceManagerEvent } from './events.ts'

/** The names of a manager's background jobs. The reference of events lists them with these descriptions. */
export type JobName =
  /** Removes temporary nodes that were away for too long. */
  | 'absent-nodes'
  /** Records a call that changes nothing in the log, such as a backup. The record is not tried again. */
  | 'audit'
  /** Renews this manager's own certificate. */
  | 'certificate-renewal'
  /** Tracks the conditions that `leastwise status` shows. */
  | 'conditions'
  /** Finishes an interrupted change of the data key of a log on disk. */
  | 'data-key'
  /** Drops old row versions in PostgreSQL, and finishes an interrupted change of the data key. Runs on the leader. */
  | 'database-maintenance'
  /** Erases removed secret values from the log. */
  | 'erasure'
  /** Tells the other managers which kinds of log events this release can read. */
  | 'event-generation'
  /** Signs the list of evicted nodes and sends it to the nodes. */
  | 'eviction-list'
  /** Removes expired entries, such as old evictions, from the state. */
  | 'expired-entries'
  /** Reports evicted certificates to the external CA. */
  | 'external-revocation'
  /** Renews this manager's intermediate CA. */
  | 'intermediate'
  /** Saves the host name and the time of last contact of each node. */
  | 'last-seen'
  /** Renews certificates that last longer than the configured lifetime. */
  | 'lifetime'
  /** Takes part in the election of the leader, and starts the jobs of the log. */
  | 'log'
  /** Measures how far this manager is behind the shared log. */
  | 'log-lag'
  /** Removes this manager's old keys from the members of a log in etcd. */
  | 'log-membership'
  /** Admits joining managers to a log in etcd. Runs on the leader. */
  | 'manager-admission'
  /** Finishes the interrupted removal of a manager from a log in etcd. Runs on the leader. */
  | 'manager-removal'
  /** Signs certificates for managers that do not have the root key. */
  | 'manager-signing'
  /** Closes the connections of evicted nodes. Stops this manager if it was evicted or demoted. */
  | 'membership'
  /** Rotates the network keys. */
  | 'network-keys'
  /** Sends the output of tasks to the other replicas on PostgreSQL. */
  | 'output-relay'
  /** Applies log events to your application's states, so that a snapshot can store these states. */
  | 'own-state'
  /** Notices a pause of this manager or a jump of its clock, as after a snapshot with memory. */
  | 'pauses'
  /** Signs certificate requests that another manager has left unfinished. Runs on the leader. */
  | 'pending-requests'
  /** Starts the exchange of connected nodes between managers. Stops this manager if an older process has its identity. */
  | 'presence'
  /** Forgets the connection state of removed nodes. */
  | 'presence-cleanup'
  /** Tells the other managers which nodes are connected to this manager. */
  | 'presence-publishing'
  /** Learns which nodes are connected to the other managers. */
  | 'presence-receiving'
  /** Stops this replica when another replica has found a rollback of the database. */
  | 'rollback-marker'
  /** Advances a root rotation. */
  | 'root-rotation'
  /** Refreshes secrets from their external sources. */
  | 'secret-sources'
  /** Starts and stops the copies of services. */
  | 'services'
  /** Retries certificate requests that the CA could not sign. */
  | 'signing-retries'
  /** Saves snapshots of a shared log. Runs on the leader. */
  | 'snapshots'
  /** Creates the keys that sign the identities of tasks. */
  | 'task-keys'
  /** Learns which other managers wait for their turn to write to a shared log. */
  | 'write-turns'

/** What a background job needs to stop in time and to report its failures. */
export interface Job {
  readonly signal: AbortSignal
  /**
   * Emits the event `background-failed`: at the first failure, when the code changes, and after that at most once a
   * minute. It is silent after the signal has aborted.
   */
  readonly failed: (error: unknown) => void
  /** Ends a series of failures, so that the next failure is reported at once. */
  readonly succeeded: () => void
}

const REPEAT_AFTER_MS = 60_000

/** Creates a {@link Job}. Without a signal, the job also reports failures while the manager stops. */
export function createJob(
  name: JobName,
  { announce, now }: { readonly announce: AnnounceManagerEvent; readonly now: () => number },
  signal: AbortSignal = new AbortController().signal,
): Job {
  let reported: { readonly code: string; readonly at: number } | null = null
  return {
    signal,
    failed: (error) => {
      const [code, at] = [errorCodeOf(error) ?? 'INTERNAL', now()]
      // The distance is absolute, because the clock may have been set back.
      if (signal.aborted || (reported?.code === code && Math.abs(at - reported.at) < REPEAT_AFTER_MS)) return
      reported = { code, at }
      // The event has no message, because the message of an error can contain a secret.
      announce({ event: 'background-failed', job: name, code })
    },
    succeeded: () => {
      reported = null
    },
  }
}
