import { ClusterError, extractCredential } from '@leastwise/contract'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import type { AnyManagerOptions } from './manager-options.ts'
import { isReplicaLog, type ReplicaLog } from './replica-log.ts'

/** The settings with which a replica opens its database. */
export interface ReplicaSettings {
  readonly log: ReplicaLog
  /**
   * The unlock keys. The replica uses the first key. The other keys are used only to open a log that cannot be opened
   * with the first key yet.
   */
  readonly unlockKeys: readonly [string, ...string[]]
  /**
   * True for the short-lived replica that a CLI command opens. Such a replica founds no cluster, serves no node and
   * does no background work.
   */
  readonly isVisitor: boolean
}

/**
 * Returns the settings of a replica, or null for a manager with a key file.
 *
 * @throws ClusterError `REPLICAS_UNSUPPORTED`
 * @throws RaftLogError `KEYS_LOCKED` without an unlock key.
 */
export function resolveReplicaOptions(options: AnyManagerOptions): ReplicaSettings | null {
  const { log, unlockKey = [], issueFrom } = options
  if (!isReplicaLog(log)) return null
  const given = (['managers', 'root', 'token'] as const).find((name) => options[name] !== undefined)
  const refused = issueFrom === 'intermediate' ? 'issueFrom' : given
  if (refused !== undefined)
    throw new ClusterError(
      'REPLICAS_UNSUPPORTED',
      `replicas without a disk do not support the option ${refused}; leave it out`,
    )
  const [first, ...others] = [unlockKey].flat().map((key) => extractCredential('unlock key', key))
  if (first === undefined)
    throw new RaftLogError('KEYS_LOCKED', 'replicas need an unlock key; give each the same one from createUnlockKey')
  const clusterId = log.clusterId ?? options.clusterId?.trim() ?? null
  return { log: { ...log, clusterId }, unlockKeys: [first, ...others], isVisitor: false }
}
