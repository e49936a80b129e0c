import type { AgentEvent, TaskState } from '@leastwise/swarm'
import type { Condition } from './condition.ts'

/**
 * What managers and nodes tell, kind by kind. `docs/reference/events.md` is made from this file, and from what agents tell. A host gets each with its instant.
 */
type SharedAnnouncement =
  /** The join token is not used, because the data directory has an identity of the cluster `clusterId`. The token names another root, or the manager is not trusted. */
  | { readonly event: 'token-unused'; readonly clusterId: string }
  /** Events are missing here, because the reader was too slow or an event was too large. `count` says how many. */
  | { readonly event: 'missed'; readonly count: number }
  /** A connection between services was refused here, or cut because its peer lost its rights. `nodeId`, `role` and `zone` are known if the peer has proven them. */
  | {
      readonly event: 'peer-refused'
      readonly code: string
      readonly from: string
      readonly nodeId?: string
      readonly role?: string
      readonly zone?: string
    }

export type ManagerAnnouncement =
  | SharedAnnouncement
  /** The manager serves its cluster. `repaired` counts the bytes of an unfinished write that were dropped from its log. */
  | {
      readonly event: 'ready'
      readonly clusterId: string
      readonly nodeId: string
      readonly address: string
      readonly operatorAddress?: string
      readonly autolock: boolean
      readonly repaired?: number
    }
  /** The manager waits for its unlock key. */
  | { readonly event: 'locked'; readonly data: string }
  /** The manager has to end because of this error. */
  | { readonly event: 'failed'; readonly code: string }
  /** A write failed. The manager still answers, and refuses changes until it is started again. */
  | { readonly event: 'log-failed'; readonly code: string }
  /** Work in the background failed. It is tried again. */
  | { readonly event: 'background-failed'; readonly code: string }
  /** A connection to this manager was refused. `nodeId` is known if the node has proven it. */
  | { readonly event: 'connection-refused'; readonly from: string; readonly nodeId?: string; readonly code: string }
  /** A node has connected, and can get tasks. */
  | { readonly event: 'node-connected'; readonly nodeId: string }
  /** A node has disconnected. Its tasks may still run. */
  | { readonly event: 'node-disconnected'; readonly nodeId: string }
  /** A node was removed from the cluster: by an operator, or by a root rotation. Each running manager announces it once. */
  | { readonly event: 'node-removed'; readonly nodeId: string; readonly reason: string }
  /**
   * A task has ended. `state` is `complete`, `failed`, `rejected` or `shutdown` as its node reported, `orphaned` if its
   * node was removed, or `remove` if the task was removed before its end. Each running manager announces it once. A
   * manager that was cut off from etcd may find only that a task is gone, and then says `remove`.
   */
  | {
      readonly event: 'task-ended'
      readonly taskId: string
      readonly nodeId: string
      readonly service?: string
      readonly state: TaskState
      readonly exitCode: number | null
    }
  /** Two machines use the identity of this node. It waits until an operator approves or removes it. */
  | { readonly event: 'identity-duplicated'; readonly nodeId: string }
  /** A node could not get its tasks and secrets. It asks again. */
  | { readonly event: 'assignments-failed'; readonly nodeId: string; readonly code: string }
  /** The manager has a new certificate of its own. */
  | { readonly event: 'renewed'; readonly nodeId: string; readonly notAfter: number }
  /** The manager could not renew its own certificate. */
  | { readonly event: 'renewal-failed'; readonly code: string; readonly nextRenewalAt: number | null }
  /** Certificates of nodes wait to be signed. `retryable`: it may work later without a change. */
  | { readonly event: 'signing-delayed'; readonly code: string; readonly retryable: boolean }
  /** The root rotation has reached this phase. `idle` is its end. */
  | { readonly event: 'root-rotation'; readonly phase: string }
  /** The root rotation cannot continue now. It is tried again. */
  | { readonly event: 'root-rotation-delayed'; readonly code: string }
  /** This manager has a new intermediate certificate, from which it issues. */
  | { readonly event: 'intermediate'; readonly serial: string; readonly notAfter: number }
  /** This manager has signed the intermediate certificate of another one. */
  | {
      readonly event: 'intermediate-signed'
      readonly nodeId: string
      readonly serial: string
      readonly notAfter: number
    }
  /** Another manager asked for an intermediate certificate that it may not have. */
  | { readonly event: 'intermediate-refused'; readonly nodeId: string }
  /** An intermediate certificate waits to be signed. */
  | { readonly event: 'intermediate-delayed'; readonly nodeId?: string; readonly code: string }
  /** The external CA has not accepted yet that this certificate is revoked. `retryable`: it is tried again. */
  | {
      readonly event: 'revocation-delayed'
      readonly serial: string
      readonly code: string
      readonly retryable: boolean
    }
  /** A shorter lifetime was set, and nodes could not be asked yet to renew their certificates. */
  | { readonly event: 'lifetime-delayed'; readonly code: string }
  /** Evictions that have ended could not be removed from the log yet. */
  | { readonly event: 'forgetting-delayed'; readonly code: string }
  /** The source of a secret gave no value, or this manager was started without that source. Tasks keep their value, and the source is asked again. */
  | { readonly event: 'source-failed'; readonly secretId: string; readonly code: string }
  /** Something has become stale or is out of reach. `kind` is that of the condition, which `status` shows until it ends. */
  | {
      readonly event: 'condition-began'
      readonly kind: Condition['kind']
      readonly secretId?: string
      readonly secret?: string
      readonly version?: number
      readonly taskId?: string
      readonly nodeId?: string
      readonly zone?: string
      readonly code?: string
      readonly reason?: string
    }
  /** The condition with this `kind` and subject has ended. */
  | {
      readonly event: 'condition-ended'
      readonly kind: Condition['kind']
      readonly secretId?: string
      readonly secret?: string
      readonly taskId?: string
      readonly zone?: string
    }
  /** The clock of this machine shows a time before this manager joined the cluster. Until it is right, the manager takes the time from its own certificate. */
  | { readonly event: 'clock-doubted'; readonly clock: string; readonly memberSince: string }
  /** The manager uses the clock of this machine again. */
  | { readonly event: 'clock-believed'; readonly clock: string; readonly memberSince: string }
  /** This manager now leads: it does the work that one manager does for all. */
  | { readonly event: 'leading'; readonly nodeId: string }
  /** This manager does not lead any more. */
  | { readonly event: 'leading-ended'; readonly nodeId: string }
  /** Another manager can now read the shared log. */
  | { readonly event: 'manager-admitted'; readonly memberId: string }
  /** An operator on another machine has called. */
  | { readonly event: 'operator-call'; readonly operator: string; readonly path: string }
  /** A caller on another machine had no valid operator identity. */
  | { readonly event: 'operator-refused'; readonly from: string; readonly code: string }

/** An event of the agent as the node tells it. */
type Told<Event> = Event extends { readonly type: infer Kind }
  ? { readonly event: Kind } & { readonly [Fact in Exclude<keyof Event, 'type'>]: Event[Fact] }
  : never

export type NodeAnnouncement =
  | SharedAnnouncement
  /** The node has joined a cluster and has its identity. */
  | {
      readonly event: 'joined'
      readonly nodeId: string
      readonly clusterId: string
      readonly role: string
      readonly serial: string
      readonly notBefore: number
      readonly notAfter: number
    }
  /** The node could not join through this manager, and tries again. */
  | { readonly event: 'join-failed'; readonly code: string; readonly address: string; readonly retryInMs: number }
  | Told<Exclude<AgentEvent, { readonly type: 'managers' | 'renewal-scheduled' | 'renewed' | 'trust-bundle' }>>
  /** The node will renew its certificate at this time. */
  | { readonly event: 'renewal-scheduled'; readonly when: number }
  /** The node has a new certificate: it was `due`, a manager `asked` for it, or it had expired and is `recovered`. */
  | {
      readonly event: 'renewed'
      readonly serial: string
      readonly notAfter: number
      readonly reason: 'asked' | 'due' | 'recovered'
    }
  /** The node now trusts other roots. */
  | { readonly event: 'trust-bundle'; readonly serial: string; readonly notAfter: number }
  /** The list of evicted nodes on disk could not be read. The node starts without one. */
  | { readonly event: 'evictions-lost'; readonly code: string }
  /** `root` is the directory for secrets of tasks. `swappable`: the system can write them to its swap space. `isolation` is the level of isolation of tasks. */
  | {
      readonly event: 'delivery'
      readonly root: string
      readonly kind: string
      readonly swappable: boolean
      readonly isolation: string
    }
  /** The worker answers other nodes at this address. */
  | { readonly event: 'serving'; readonly address: string }
  /** The node has got its tasks and secrets. `secrets` and `tasks` say how many it has now. */
  | {
      readonly event: 'assigned'
      readonly kind: 'complete' | 'incremental'
      readonly secrets: number
      readonly tasks: number
    }
  /** A task has begun. `pid` is missing if a function does the task. */
  | {
      readonly event: 'task-started'
      readonly taskId: string
      readonly pid?: number
      readonly isolation?: string
      readonly secretsDirectory?: string
      readonly deliveredTo: string
    }
  /** A task with a `spec` waits, because the program has not called `node.run` yet. */
  | { readonly event: 'handler-missing'; readonly taskId: string }
  /** A task has ended, with an exit code or by a signal. */
  | {
      readonly event: 'task-ended'
      readonly taskId: string
      readonly exitCode: number | null
      readonly signal: string | null
    }
  /** A task could not be started. */
  | { readonly event: 'task-rejected'; readonly taskId: string; readonly code: string; readonly message: string }
  /** The end of a task could not be saved. After a restart the node may not remember it. */
  | { readonly event: 'task-history-failed'; readonly taskId: string; readonly code: string; readonly message: string }
  /** A running task has new values of its secrets. */
  | { readonly event: 'secrets-updated'; readonly taskId: string }
  /** New values could not be given to a running task yet. It keeps those that it has. It is tried again, unless a template refuses the value. */
  | { readonly event: 'secrets-delayed'; readonly taskId: string; readonly code: string; readonly message: string }
  /**
   * A program of a task does not handle the signal for new secrets, or a shell defers its trap. The program gets the
   * signal once it handles it.
   */
  | { readonly event: 'signal-unhandled'; readonly taskId: string }
  /** A manager has sent a secret that the node did not take: a version `older` than the one that it has, or one that is `not-granted` to any of its tasks. */
  | {
      readonly event: 'secret-refused'
      readonly secretId: string
      readonly valueVersion?: number
      readonly reason: 'not-granted' | 'older'
    }
  /** Secret files of a running task had been deleted. The node has made them again. */
  | { readonly event: 'files-put-back'; readonly taskId: string }
  /** Deleted secret files of a running task could not be made again yet, or its program cannot see them and is stopped. */
  | { readonly event: 'files-missing'; readonly taskId?: string; readonly code: string; readonly message: string }
  /** Secrets could not be removed from memory. It is tried again. */
  | {
      readonly event: 'wipe-failed'
      readonly taskId?: string
      readonly root?: string
      readonly code: string
      readonly message: string
    }
  /** The node has removed secrets that a killed worker had left on this machine. */
  | { readonly event: 'leftovers-wiped'; readonly root: string }
  /** The node has ended. `held` and `files` count the secrets and files that could not be removed. */
  | { readonly event: 'wiped'; readonly held: number; readonly files: number }

/** Something that an operator should know of, with the instant in epoch milliseconds. */
type At<Announcement> = Announcement & { readonly at: number }

export type PeerRefused = Extract<SharedAnnouncement, { readonly event: 'peer-refused' }>

/** Stands where a reader was too slow. */
export type Missed = At<Extract<SharedAnnouncement, { readonly event: 'missed' }>>

/** What a manager tells; `event` names the kind. */
export type ManagerEvent = At<ManagerAnnouncement>

/** What a node tells; `event` names the kind. */
export type NodeEvent = At<NodeAnnouncement>

/** How the parts of a manager tell what an operator should know of. */
export type Announce = (announcement: ManagerAnnouncement) => void

/** The same for the parts of a node. */
export type AnnounceNode = (announcement: NodeAnnouncement) => void

/** An event of any kind. */
export interface Announcement {
  readonly event: string
  readonly [fact: string]: unknown
}
