import type { RotationPlan } from '@leastwise/identity'
import type { Reach, SecretVersion } from '@leastwise/secrets'
import type { TaskState } from '@leastwise/swarm'
import type { Condition } from './condition.ts'
import type { Grantee } from './grantee.ts'

/**
 * The short status of a manager. In all answers of this file, timestamps are epoch milliseconds. No answer holds the
 * value of a secret.
 */

export interface StatusAnswer {
  /**
   * The state is `read-only` after a failed write. The manager then still answers, but refuses changes until it is
   * restarted.
   */
  readonly state: 'locked' | 'read-only' | 'ready' | 'starting'
  readonly clusterId: string
  readonly nodeId: string
  readonly address: string
  readonly pid: number
}

/** The state of a manager and of its cluster. A locked manager knows only its own state. */
export interface ManagerStatus extends StatusAnswer {
  /** The version of this manager. Managers before release 0.3 omit this field. */
  readonly version?: string
  /** True if `conditions` is not empty. */
  readonly degraded?: boolean
  /** The current problems, such as an unreachable log or a stale secret. */
  readonly conditions?: readonly Condition[]
  readonly cluster?: OverviewAnswer
}

/** The id of the item that was removed. */
export interface RemovalAnswer {
  readonly id: string
}

/** A problem that needs an operator's attention. */
export interface Warning {
  readonly kind:
    | 'certificates-ending'
    | 'log-unreachable'
    | 'nodes-duplicated'
    | 'nodes-waiting'
    | 'root-ending'
    | 'secrets-rotating'
    | 'secrets-unused'
    | 'signing-delayed'
  /** The number of affected nodes, secrets or requests. */
  readonly count: number
  /**
   * Examples of the affected items: node ids or secret names. For `log-unreachable` and `signing-delayed` it holds the
   * error code.
   */
  readonly some: readonly string[]
  /** The time at which the first of the affected certificates expires. */
  readonly at?: number
}

/** An overview of the whole cluster. */
export interface OverviewAnswer {
  /** The current time on the manager's clock. */
  readonly at: number
  readonly warnings: readonly Warning[]
  /** The progress of the root rotation; null if the root is not being rotated. */
  readonly rotation: RootAnswer | null
  readonly managers: readonly (NodeAnswer & {
    readonly address: string | null
    /** The manager's version. Absent if the manager is not running, or is older than release 0.3. */
    readonly version?: string
  })[]
  /**
   * The number of tasks in each state that occurs, including the ended tasks in the history. Managers before release
   * 0.3 omit this field.
   */
  readonly tasks?: readonly { readonly state: TaskState; readonly count: number }[]
  /** The number of workers for each zone and state. `zone` is null for workers without a zone. */
  readonly workers: readonly {
    readonly zone: string | null
    readonly state: NodeAnswer['state']
    readonly count: number
  }[]
}

export interface CaAnswer {
  readonly clusterId: string
  readonly subject: string
  readonly fingerprint: string
  readonly trustDigest: string
  readonly notBefore: number
  readonly notAfter: number
  readonly nodeCertificateLifetimeMs: number
  readonly autolock: boolean
  /** The location of the root key, as far as this manager knows. `elsewhere` means that another manager has the key. */
  readonly rootKey: 'elsewhere' | 'external-ca' | 'file' | 'hsm' | 'log'
  /** The CA certificate with which this manager signs the certificates of workers. */
  readonly issueFrom: 'intermediate' | 'root'
  /** The external CA; null unless an external CA has the root key. */
  readonly externalCa: {
    readonly addresses: readonly string[]
    /** The number of certificate requests that are not signed yet, and the error code of the last attempt. */
    readonly putOff: { readonly requests: number; readonly code: string | null }
  } | null
  readonly certificate: string
}

export interface MetricsAnswer {
  /** The metrics, in the text format of Prometheus. */
  readonly text: string
}

export interface BundleAnswer {
  readonly trustDomain: string
  /** A number that increases whenever the root certificates change. */
  readonly sequence: number
  /** The trust bundle, in the JSON format of SPIFFE. */
  readonly bundle: string
}

/** A manager that issues certificates from its own intermediate CA. */
export interface IssuerAnswer {
  readonly manager: string
  /** The serial number of the manager's newest intermediate; null while the first one is being signed. */
  readonly serial: string | null
  readonly notAfter: number | null
  /** The time at which the manager requested its next intermediate; null if no request is pending. */
  readonly askedAt: number | null
}

export type RootAnswer = Pick<
  RotationPlan,
  'abort' | 'affected' | 'blockers' | 'converged' | 'etaMs' | 'pacePerSecond' | 'phase' | 'remaining' | 'stragglers'
>

/** One page of a list. */
export interface ListPage<Item> {
  readonly items: readonly Item[]
  /** The key with which to request the next page; null on the last page. */
  readonly next: string | null
}

export interface SecretAnswer extends Reach {
  readonly id: string
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
  readonly createdAt: number
  readonly updatedAt: number
  /** The version of the value that tasks get. It starts at 1, and increases with each change of the value. */
  readonly valueVersion: number
  readonly sizeBytes: number
  readonly users: readonly string[]
  /** The zones and nodes to which the secret is granted. Absent if there are none. */
  readonly grants?: readonly Grantee[]
}

/** A party that can read a secret, with the reason. */
export type SecretReader = { readonly why: string } & (
  | { readonly kind: 'manager' | 'node' | 'operator'; readonly id: string }
  | { readonly kind: 'task'; readonly id: string; readonly nodeId: string }
  /** All workers of one zone, or all workers without a zone, that have a grant or could get a task with the secret. */
  | { readonly kind: 'workers'; readonly zone?: string; readonly count: number }
)

export interface SecretExplained {
  readonly name: string
  readonly readers: readonly SecretReader[]
}

/** A credential that a thief could use after stealing a node, until you replace it. */
export interface RadiusStep {
  readonly kind: 'identity' | 'lock' | 'root' | 'secret' | 'token'
  readonly id: string
  readonly why: string
  /** The command that replaces the credential, as a list of arguments. */
  readonly command: readonly string[]
  readonly done?: true
}

export interface BlastRadiusAnswer {
  readonly id: string
  /** The steps to take, the most urgent first. */
  readonly steps: readonly RadiusStep[]
}

/**
 * A task and its state.
 *
 * The outcome of each failure:
 *
 * - **The connection is lost, or the manager restarts:** The task runs on, and is reported later.
 * - **The worker is stopped before the task has begun:** The task is run by the worker that is started next.
 * - **The worker is stopped while it runs:** The task is stopped, and `failed`: `… when its worker was stopped`.
 * - **It ends while no manager is there, and the worker restarts:** The task is reported later, with its result.
 * - **It is removed while its worker is suspended or cut off:** The task does not begin: a worker confirms its session
 *   first. A task that has begun is stopped when the worker is back.
 * - **Its node is removed after it has ended:** The task stays in the list, without its output.
 * - **Its node is removed before that:** The task is `orphaned`: its end is unknown. `tasks.ended` and
 *   `task run --wait` fail with `NOT_FOUND`.
 * - **The manager that waits for it cannot reach etcd:** The task is waited for, also beyond `lostAfterMs`.
 * - **The worker or its machine dies while it runs, or the worker's disk is restored:** The task is `failed`:
 *   `unknown end`. It is not repeated: look at what it did, and run a new one.
 * - **The manager is restored from a backup from before the task ran:** The task is reported again, and not run.
 * - **The worker's disk is full:** The task is rejected.
 */
export interface TaskAnswer {
  readonly id: string
  readonly nodeId: string
  readonly command: readonly string[]
  readonly secrets: readonly { readonly name: string; readonly target: string }[]
  /** The task has ended if its state is `complete`, `failed`, `rejected`, `remove`, `shutdown` or `orphaned`. */
  readonly state: TaskState
  readonly exitCode: number | null
  readonly message: string
  readonly createdAt: number
  /** The input for the node's task handler. Absent if the task runs a command. */
  readonly spec?: unknown
  /** The service that the task belongs to. */
  readonly service?: string
  /** The signal that notifies the task's program of new secret values. Absent if the task has none. */
  readonly secretSignal?: string
  /** The time that the task gets to stop before it is killed. Absent for the default of ten seconds. */
  readonly stopGraceMs?: number
  /** The names of the files that are rendered from templates. Absent if there are none. */
  readonly templates?: readonly string[]
  /** The names of the task's environment variables. Absent if there are none. */
  readonly env?: readonly string[]
}

/** A task, with the state of its node. */
export interface TaskWithNodeState extends TaskAnswer {
  /** The state of the node for which the task waits. Absent while the node is ready, and after the task has ended. */
  readonly nodeState?: Exclude<NodeAnswer['state'], 'ready'>
}

/** A task in a list. */
export interface ListedTask extends TaskWithNodeState {
  /**
   * The host name that the task's node reports. Absent if the manager does not know it, for example after the node was
   * removed.
   */
  readonly host?: string
}

/**
 * A status update for a caller that waits for a task. Updates come between the task's output lines, and after the last
 * line.
 */
export interface TaskProgress {
  readonly task: TaskWithNodeState
  readonly hasEnded: boolean
  /** True if the task's node was disconnected and has reconnected. */
  readonly isBack?: boolean
}

/** The details of one task. */
export interface TaskDetails extends ListedTask {
  /** The zone of the task's node. Absent if the node has no zone. */
  readonly zone?: string
  readonly startedAt: number | null
  readonly endedAt: number | null
}

export interface NodeAnswer {
  readonly id: string
  readonly role: 'manager' | 'worker'
  /** `duplicated` means that two machines use this node's identity. The node then waits for an operator's decision. */
  readonly state: 'disconnected' | 'down' | 'duplicated' | 'ready' | 'unknown'
  readonly certificate: string
  readonly serial: string
  readonly notAfter: number | null
  readonly admittedAt: number
  readonly thisManager: boolean
  /** Absent for a node without a zone. */
  readonly zone?: string
  /**
   * The id of the token with which the node joined. Absent for the first manager, and for a node that joined before
   * release 0.3.
   */
  readonly tokenId?: string
  /** Present only for a temporary node. The node is removed after it has been disconnected for this long. */
  readonly removeAfterMs?: number
  /** The host name that the node reports; null until this manager has received it. */
  readonly host: string | null
  /**
   * The time of the last contact with the node; null while the node is connected, and if this manager never saw it
   * connected. This time and `host` survive a restart of the manager. After a crash, the time can be a minute too early
   * for a node that was connected, and the changes of the last second can be lost. With over 1,000 nodes, one second is
   * lost for each 1,000 nodes.
   */
  readonly heardAt: number | null
}

export const NODE_STATES: readonly NodeAnswer['state'][] = ['ready', 'disconnected', 'down', 'duplicated', 'unknown']

export interface ClusterSettingsAnswer {
  readonly nodeCertificateLifetimeMs: number
  readonly recoveryGraceMs: number
  /** The number of ended tasks that are kept. Managers of earlier releases omit this field. */
  readonly taskHistory?: number
  /** The number of nodes whose certificate expires later than a newly issued certificate would. */
  readonly overlong: number
}

export interface WaitingNodeAnswer {
  readonly id: string
  readonly role: 'manager' | 'worker'
  /** The time at which the node's last certificate expired. */
  readonly notAfter: number | null
  readonly askedAt: number
  readonly approvedUntil: number | null
}

export interface ApprovedAnswer {
  readonly id: string
  readonly until: number | null
}

export interface TokenAnswer {
  readonly id: string
  readonly role: 'manager' | 'worker'
  readonly state: string
  readonly createdAt: number
  readonly expiresAt: number | null
  readonly uses: number
  readonly maxUses: number | null
  readonly zone?: string
  /** Present if the nodes that join with this token are temporary. */
  readonly removeAfterMs?: number
}

/**
 * A new join token. Only this answer and the autolock answer hold a credential. Each credential is returned once, when
 * it is created.
 */
export interface NewTokenAnswer {
  readonly id: string
  readonly role: 'manager' | 'worker'
  readonly token: string
  /** The addresses of the managers at which a node can join. Managers of earlier releases omit this field. */
  readonly managers?: readonly string[]
  readonly expiresAt: number | null
  readonly maxUses: number | null
  readonly zone?: string
  /** Present if the nodes that join with this token are temporary. */
  readonly removeAfterMs?: number
}

export interface BackupAnswer {
  readonly file: string
  /** The index of the last log entry in the backup. */
  readonly entries: number
  /** The digest of the backup, in hexadecimal. */
  readonly digest: string
}

/** The answer of an operation that may replace a manager's pinned key. */
export interface UnpinningAnswer {
  /** Present if the operation has replaced the pinned key. */
  readonly unpinned?: true
}

export interface AutolockAnswer extends UnpinningAnswer {
  readonly autolock: boolean
  /** Present if the operation has created an unlock key. */
  readonly unlockKey?: string
  /** The code of the error that prevented the complete replacement of the former keys. The manager tries again. */
  readonly oldKeyStays?: string
}

/** The new role of a node. */
export interface RoleAnswer {
  readonly id: string
  readonly role: 'manager' | 'worker'
  readonly cutSessions: number
}

interface EvictionAnswer {
  readonly reason: string
  readonly at: number
  readonly until: number
}
export interface EvictionsAnswer {
  /** The removed nodes, each with the reason for its removal. */
  readonly nodes: readonly ({ readonly id: string } & EvictionAnswer)[]
  /** The revoked certificates. Serial numbers are lower-case hexadecimal, and reasons have the names of RFC 5280. */
  readonly certificates: readonly ({ readonly serial: string } & EvictionAnswer)[]
}

export interface CrlAnswer {
  readonly pem: string
  /** The CRL number. It increases with the evictions. */
  readonly number: number
  readonly entries: number
  readonly nextUpdate: number
}

export interface OperatorAnswer {
  readonly id: string
  readonly name: string
  readonly admittedAt: number
  readonly state: 'active' | 'expired' | 'removed'
  /** The time at which the operator's last certificate expires. */
  readonly notAfter: number | null
}

/** The public part of an operator's identity. The private key never leaves the operator's machine. */
export interface OperatorIdentityAnswer {
  readonly id: string
  readonly name: string
  readonly notAfter: number
  /** The operator's certificate, in PEM. */
  readonly certificate: string
  /** The root certificates with which the operator verifies managers, in PEM. */
  readonly trustBundle: string
  /**
   * The list of evicted nodes, as a PEM block. With it, the operator's client refuses a manager that was removed.
   * Managers of earlier releases omit this field.
   */
  readonly evictions?: string
}

/**
 * A version of a secret, with the tasks that use the secret now.
 *
 * A task has "taken up" a version when the task is known to use it. That moment depends on how the task reads the
 * secret:
 *
 * - a file or a template, in a command: when the program has got its signal.
 * - a variable: never.
 * - `task.secrets.watch`, of the secret or a template: when each such loop asks for the next value.
 * - `task.secret`: when the function has read each file with that secret again that it had read before.
 * - `task.spawn`: when a program was started with it, and each older one has ended or has got the signal.
 *
 * If a task reads the secret in several ways, each way must have the version. If a function watches a secret, the watch
 * counts in place of the function's earlier reads, and in place of programs without a signal.
 *
 * After a rollback, the former version is `retired`, and a newer version has its value.
 */
export interface VersionHolders extends SecretVersion {
  /** The ids of the tasks that should have this version, and of the nodes that read it through a grant. */
  readonly granted: readonly string[]
  /** The ids in `granted` that have the version, according to the reports of nodes. */
  readonly held: readonly string[]
  /** The ids in `held` whose program was notified of the version. */
  readonly taken: readonly string[]
}

/** A line that a task has printed. */
export interface TaskLine {
  readonly stream: 'stderr' | 'stdout'
  /** The time of the output, in epoch milliseconds. */
  readonly at: number
  /** The line with its line feed. A line of more than 16 KiB comes in parts. */
  readonly text: string
  /** Present if some output before this line is no longer stored. */
  readonly missed?: true
}
