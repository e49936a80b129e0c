/**
 * A health condition: a current problem of a running manager, such as stale data or an unreachable target. `status`,
 * events and metrics show the same list.
 *
 * - `log-unreachable` begins when this manager gets an error from etcd or PostgreSQL, or no answer for 5 seconds (2
 *   seconds if a command asks). It ends when the store answers.
 * - `log-unwritable` begins when etcd or PostgreSQL can be read, but refuses a test write or does not confirm it within
 *   5 seconds. The database may be read-only or full, or its synchronous standby may be away. A log on disk has the condition
 *   after a failed write. It ends when a test write succeeds.
 * - `engine-unreachable` begins when the container engine of a connected worker does not answer. The worker asks it
 *   every 2 seconds. It ends when the engine answers, or the worker disconnects.
 * - `zone-not-ready` begins when a zone has workers, and none is ready. Without `zone`: workers have no zone, and no
 *   worker at all is ready. A worker has 10 seconds to connect after its join and after the start of the manager. It
 *   ends when a worker is ready, or the last one is removed. An absent agent without functions does not count.
 * - `renewal-refused` begins when this manager refuses the JWT with which a node of a join rule wants to renew its
 *   certificate. It ends when each such node of the rule has renewed, or was removed.
 * - `node-held-back` begins when a node that reads a secret by `node.secrets` holds a newer version than the manager
 *   has, after a restore. It ends when the secret is updated, or the node restarts.
 * - `sealed-value-refused` begins when a node that reads a sealed secret by `node.secrets` refuses its current or next
 *   version. It ends when the node takes that version, the secret changes, or the node restarts.
 * - `trust-expiring` begins some days before the signed metadata at this manager expires, and lasts after that. It ends
 *   when the manager gets renewed metadata.
 * - `secret-stale` begins when the source of a secret gives no value. It ends when the source gives one.
 * - `secret-expired` begins when the current value of a secret, or its lease, has expired. It ends when the secret has
 *   a new value.
 * - `service-failing` begins when a copy of a service keeps failing, is unhealthy, has no node or cannot be created or
 *   prepared, or when an update of the service has stopped. It also names each copy that its node reports as newer
 *   than the log, as after a restore. It ends when the cause is gone.
 * - `task-held-back` begins when a node cannot give a task the current or next version of a secret, for example because
 *   the value does not fit a template, or the task's signature is revoked. It ends when the task gets that version or a
 *   later one, or when the task ends.
 * - `trust-stale` begins when a connected node cannot refresh the operators' signed metadata. It ends when a refresh
 *   succeeds, or the node disconnects. A node tries a refresh before each task, and every 5 minutes.
 */
export interface Condition {
  /**
   * `log-unreachable`: this manager cannot reach the shared log. `zone-not-ready`: no worker of `zone` is ready;
   * without `zone`, no worker at all. `secret-stale`: the secret cannot be refreshed from its source. `secret-expired`:
   * the secret's current value has expired. `task-held-back`: the node cannot deliver `version` of the secret to the
   * task. `service-failing`: `service` does not run as it should. `trust-stale`: `nodeId` may miss revocations.
   * `renewal-refused`: nodes of the join rule `rule`, such as `nodeId`, cannot renew their certificates.
   * `engine-unreachable`: `nodeId` cannot run containers.
   * `node-held-back`: `nodeId` keeps a lost value instead of `version` of the secret.
   * `log-unwritable`: the log can be read, but takes no writes.
   * `sealed-value-refused`: `nodeId` does not use `version` of the secret. `trust-expiring`: `role` ends at `expiresAt`.
   */
  readonly kind:
    | 'engine-unreachable'
    | 'log-unreachable'
    | 'log-unwritable'
    | 'node-held-back'
    | 'renewal-refused'
    | 'sealed-value-refused'
    | 'secret-expired'
    | 'secret-stale'
    | 'service-failing'
    | 'task-held-back'
    | 'trust-expiring'
    | 'trust-stale'
    | 'zone-not-ready'
  /** The time at which the health condition began, in epoch milliseconds. */
  readonly since: number
  readonly secretId?: string
  /** The name of the secret. */
  readonly secret?: string
  /** Present with `secret-expired` if the secret is sealed. */
  readonly sealed?: true
  /** Present with `secret-expired` and `node-held-back` if the value comes from a source, as `SOURCE:PATH`. */
  readonly from?: string
  readonly version?: number
  /** The name of the join rule. */
  readonly rule?: string
  /** The role of the signed metadata, such as `timestamp`. */
  readonly role?: string
  /** When the role's metadata expires, in epoch milliseconds. */
  readonly expiresAt?: number
  readonly service?: string
  readonly taskId?: string
  readonly nodeId?: string
  readonly zone?: string
  /** The code of the error that caused the health condition. */
  readonly code?: string
  readonly reason?: string
}

export const CONDITION_KINDS: readonly Condition['kind'][] = [
  'log-unreachable',
  'log-unwritable',
  'zone-not-ready',
  'engine-unreachable',
  'renewal-refused',
  'secret-stale',
  'secret-expired',
  'task-held-back',
  'node-held-back',
  'sealed-value-refused',
  'service-failing',
  'trust-stale',
  'trust-expiring',
]

/**
 * Returns the fields that identify a health condition. Two conditions are the same if these fields are equal, even if
 * their causes differ.
 */
export function conditionIdentityFieldsOf({
  kind,
  nodeId,
  rule,
  secretId,
  secret,
  service,
  taskId,
  zone,
}: Condition): Pick<Condition, 'kind' | 'nodeId' | 'rule' | 'secret' | 'secretId' | 'service' | 'taskId' | 'zone'> {
  return {
    kind,
    ...(['trust-stale', 'node-held-back', 'sealed-value-refused', 'engine-unreachable'].includes(kind) &&
    nodeId !== undefined
      ? { nodeId }
      : {}),
    ...(secretId === undefined || secret === undefined ? {} : { secretId, secret }),
    ...(rule === undefined ? {} : { rule }),
    ...(service === undefined ? {} : { service }),
    ...(taskId === undefined ? {} : { taskId }),
    ...(zone === undefined ? {} : { zone }),
  }
}
