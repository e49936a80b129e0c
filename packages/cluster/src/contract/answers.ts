import type { RotationPlan } from '@leastwise/identity'
import type { Reach, SecretVersion } from '@leastwise/secrets'
import type { TaskState } from '@leastwise/swarm'
import type { Condition } from './condition.ts'
import type { Grantee } from './grantee.ts'

/** What a manager answers to its operator. Instants are epoch milliseconds; no secret value is ever among them. */

export interface StatusAnswer {
  /** `read-only` after a write that failed: it answers, and takes nothing more until it is started anew. */
  readonly state: 'locked' | 'read-only' | 'ready' | 'starting'
  readonly clusterId: string
  readonly nodeId: string
  readonly address: string
  readonly pid: number
}

/** The state of a manager and of its cluster. A locked manager knows only its own state. */
export interface ManagerStatus extends StatusAnswer {
  /** The release of this manager. A manager before release 0.3 leaves it out. */
  readonly version?: string
  /** True while there is a condition. */
  readonly degraded?: boolean
  /** What does not work at present. */
  readonly conditions?: readonly Condition[]
  readonly cluster?: OverviewAnswer
}

/** Names what was removed. */
export interface Removed {
  readonly id: string
}

/** Something that an operator should look at. */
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
  /** How many nodes, secrets or requests there are of this kind. */
  readonly count: number
  /** Some of them: ids of nodes, names of secrets; for `log-unreachable` and `signing-delayed` the code that says why. */
  readonly some: readonly string[]
  /** When the first certificate ends. */
  readonly at?: number
}

/** The whole cluster at one look. */
export interface OverviewAnswer {
  /** The clock of the manager. */
  readonly at: number
  readonly warnings: readonly Warning[]
  /** Null while the root stays. */
  readonly rotation: RootAnswer | null
  readonly managers: readonly (NodeAnswer & {
    readonly address: string | null
    /** Absent for a manager that does not run, and for releases before 0.3. */
    readonly version?: string
  })[]
  /** How many tasks are in each state that occurs, remembered ended tasks included. Absent before release 0.3. */
  readonly tasks?: readonly { readonly state: TaskState; readonly count: number }[]
  /** How many workers there are of each zone and state; null for those of no zone. */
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
  /** Who has the key of the root, as far as this manager knows: elsewhere is with another manager. */
  readonly rootKey: 'elsewhere' | 'external-ca' | 'file' | 'hsm' | 'log'
  /** What this manager signs for workers with. */
  readonly issueFrom: 'intermediate' | 'root'
  /** Null unless an external CA has it. */
  readonly externalCa: {
    readonly addresses: readonly string[]
    /** Requests that this manager could not get signed yet, and the code of the last refusal. */
    readonly putOff: { readonly requests: number; readonly code: string | null }
  } | null
  readonly certificate: string
}

export interface MetricsAnswer {
  /** In the text format of Prometheus. */
  readonly text: string
}

export interface BundleAnswer {
  readonly trustDomain: string
  /** Grows whenever the roots change. */
  readonly sequence: number
  /** SPIFFE JSON. */
  readonly bundle: string
}

/** A manager that issues from an intermediate of its own. */
export interface IssuerAnswer {
  readonly manager: string
  /** Of the newest one; null while the first is being signed. */
  readonly serial: string | null
  readonly notAfter: number | null
  /** Since when it waits for the next one. */
  readonly askedAt: number | null
}

export type RootAnswer = Pick<
  RotationPlan,
  'abort' | 'affected' | 'blockers' | 'converged' | 'etaMs' | 'pacePerSecond' | 'phase' | 'remaining' | 'stragglers'
>

/** A part of a list. */
export interface ListPage<Item> {
  readonly items: readonly Item[]
  /** What to ask for the next part with; null after the last. */
  readonly next: string | null
}

export interface SecretAnswer extends Reach {
  readonly id: string
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
  readonly createdAt: number
  readonly updatedAt: number
  /** Which version of the value tasks get: 1 at first, and higher after each change of it. */
  readonly valueVersion: number
  readonly sizeBytes: number
  readonly users: readonly string[]
  /** The zones and nodes to which the secret is granted. Absent if there are none. */
  readonly grants?: readonly Grantee[]
}

/** Who can read a secret, and why. */
export type SecretReader = { readonly why: string } & (
  | { readonly kind: 'manager' | 'node' | 'operator'; readonly id: string }
  | { readonly kind: 'task'; readonly id: string; readonly nodeId: string }
  /** All of a zone, or of none, that have a grant or can be given a task with the secret. */
  | { readonly kind: 'workers'; readonly zone?: string; readonly count: number }
)

export interface SecretExplained {
  readonly name: string
  readonly readers: readonly SecretReader[]
}

/** Something that the thief of a node could use until you change it. */
export interface RadiusStep {
  readonly kind: 'identity' | 'lock' | 'root' | 'secret' | 'token'
  readonly id: string
  readonly why: string
  /** The words of the command that changes it. */
  readonly command: readonly string[]
  readonly done?: true
}

export interface BlastRadiusAnswer {
  readonly id: string
  /** The most urgent first. */
  readonly steps: readonly RadiusStep[]
}

export interface TaskAnswer {
  readonly id: string
  readonly nodeId: string
  readonly command: readonly string[]
  readonly secrets: readonly { readonly name: string; readonly target: string }[]
  /** It has ended when this is `complete`, `failed`, `rejected`, `remove`, `shutdown` or `orphaned`. */
  readonly state: TaskState
  readonly exitCode: number | null
  readonly message: string
  readonly createdAt: number
  /** What the node's handler is to do; left out for a command. */
  readonly spec?: unknown
  /** Which the task belongs to. */
  readonly service?: string
  /** Tells its program about new secrets; left out when there is none. */
  readonly secretSignal?: string
  /** Its grace period when it is stopped; left out for the default of ten seconds. */
  readonly stopGraceMs?: number
  /** The names of the files that templates make; left out when there are none. */
  readonly templates?: readonly string[]
  /** The names of the variables that it was given; left out when there are none. */
  readonly env?: readonly string[]
}

/** A task with its node. */
export interface AwaitedTask extends TaskAnswer {
  /** Of its node, for which the task waits; left out while that is ready, and once the task has ended. */
  readonly nodeState?: Exclude<NodeAnswer['state'], 'ready'>
}

/** A task in a list. */
export interface ListedTask extends AwaitedTask {
  /** The host name that its node reports. Absent if the manager does not know it, as after the node was removed. */
  readonly host?: string
}

/** What comes between the lines of a task whose end is waited for, and after the last. */
export interface TaskProgress {
  readonly task: AwaitedTask
  readonly hasEnded: boolean
  /** Its node was away, and is not any more. */
  readonly isBack?: boolean
}

/** Everything about one task. */
export interface TaskDetails extends ListedTask {
  /** Of its node; left out for none. */
  readonly zone?: string
  readonly startedAt: number | null
  readonly endedAt: number | null
}

export interface NodeAnswer {
  readonly id: string
  readonly role: 'manager' | 'worker'
  /** `duplicated`: two machines use its identity, and it waits for an operator. */
  readonly state: 'disconnected' | 'down' | 'duplicated' | 'ready' | 'unknown'
  readonly certificate: string
  readonly serial: string
  readonly notAfter: number | null
  readonly admittedAt: number
  readonly thisManager: boolean
  /** Left out for a node of no zone. */
  readonly zone?: string
  /** The id of the token that it joined with. Left out for the first manager, and for a join before release 0.3. */
  readonly tokenId?: string
  /** Present for a temporary node, which is removed after this time away. */
  readonly removeAfterMs?: number
  /** The name of its machine, as the node says; null until this manager has heard it. */
  readonly host: string | null
  /**
   * When the node was last heard; null while it is connected, and if this manager never saw it connected. The manager
   * keeps this time and `host` over a restart. After a crash, the time of a node that was connected can be a minute too
   * early, and the changes of the last second can be lost. With over 1,000 nodes that is a second for each 1,000.
   */
  readonly heardAt: number | null
}

export const NODE_STATES: readonly NodeAnswer['state'][] = ['ready', 'disconnected', 'down', 'duplicated', 'unknown']

export interface ClusterSettingsAnswer {
  readonly nodeCertificateLifetimeMs: number
  readonly recoveryGraceMs: number
  /** So many ended tasks are remembered; earlier managers do not say. */
  readonly taskHistory?: number
  /** Nodes with a certificate that ends later than a new one would. */
  readonly overlong: number
}

export interface WaitingNodeAnswer {
  readonly id: string
  readonly role: 'manager' | 'worker'
  /** When its last certificate ended. */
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
  /** Present if its nodes are temporary. */
  readonly removeAfterMs?: number
}

/** The only two answers that carry a credential: each is given once, when it is made. */
export interface NewTokenAnswer {
  readonly id: string
  readonly role: 'manager' | 'worker'
  readonly token: string
  /** Where a node can join with it; earlier managers do not say. */
  readonly managers?: readonly string[]
  readonly expiresAt: number | null
  readonly maxUses: number | null
  readonly zone?: string
  /** Present if its nodes are temporary. */
  readonly removeAfterMs?: number
}

export interface BackupAnswer {
  readonly file: string
  /** Index of the last entry in it. */
  readonly entries: number
  /** In hex. */
  readonly digest: string
}

/** What may give a manager another key than the one that was pinned. */
export interface UnpinningAnswer {
  /** Present when it did. */
  readonly unpinned?: true
}

export interface AutolockAnswer extends UnpinningAnswer {
  readonly autolock: boolean
  /** Present when a key was made. */
  readonly unlockKey?: string
  /** Why the former keys could not be replaced completely yet, as a code. The manager tries again. */
  readonly oldKeyStays?: string
}

/** What a node is from now on. */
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
  /** Removed nodes, with the operator's words. */
  readonly nodes: readonly ({ readonly id: string } & EvictionAnswer)[]
  /** Certificates by serial number, lower-case hexadecimal, with the reason in the words of RFC 5280. */
  readonly certificates: readonly ({ readonly serial: string } & EvictionAnswer)[]
}

export interface CrlAnswer {
  readonly pem: string
  /** The CRL number: it grows with the evictions. */
  readonly number: number
  readonly entries: number
  readonly nextUpdate: number
}

export interface OperatorAnswer {
  readonly id: string
  readonly name: string
  readonly admittedAt: number
  readonly state: 'active' | 'expired' | 'removed'
  /** End of the last certificate. */
  readonly notAfter: number | null
}

/** What an operator needs beside the key, which never left their machine. All of it is public. */
export interface OperatorIdentityAnswer {
  readonly id: string
  readonly name: string
  readonly notAfter: number
  /** PEM. */
  readonly certificate: string
  /** PEM of the roots by which the managers are known. */
  readonly trustBundle: string
  /** A block in the form of PEM: who is evicted, so that the operator believes no manager that was removed. Earlier managers give none. */
  readonly evictions?: string
}

/**
 * A version of a secret, with the tasks that use the secret now.
 *
 * The moment at which a task has taken up a version depends on how it reads the secret:
 *
 * - a file or a template, in a command: when the program has got its signal.
 * - a variable: never.
 * - `task.secrets.watch`, of the secret or a template: when each such loop asks for the next value.
 * - `task.secret`: when the function has read each file with that secret again that it had read before.
 * - `task.spawn`: when a program was started with it, and each older one has ended or has got the signal.
 *
 * Every way that a task uses has to have the version. A function that watches a secret answers for its own earlier
 * reads, and for programs without a signal.
 *
 * After a rollback, the former version is `retired`, and a newer version has its value.
 */
export interface VersionHolders extends SecretVersion {
  /** Ids of the tasks that are to have it, and of the nodes that read it by a grant. */
  readonly granted: readonly string[]
  /** Of those that have it, as their nodes say. */
  readonly held: readonly string[]
  /** Of those that have it and whose program was told. */
  readonly taken: readonly string[]
}

/** A line that a task has printed. */
export interface TaskLine {
  readonly stream: 'stderr' | 'stdout'
  /** Epoch milliseconds. */
  readonly at: number
  /** The line with its line feed. A line of more than 16 KiB comes in parts. */
  readonly text: string
  /** Output before this line is no longer stored. */
  readonly missed?: true
}
