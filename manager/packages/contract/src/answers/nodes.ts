import type { NodeLabels } from '../nodes/node-labels.ts'
import type { RadiusStep } from './secrets.ts'
export interface NodeAnswer {
  readonly id: string
  readonly role: 'manager' | 'worker'
  /**
   * `duplicated` means that two machines use this node's identity. `suspended` means that nodes have reported its removal
   * after a restore. In both states, the node waits for an operator's decision.
   */
  readonly state: 'disconnected' | 'down' | 'duplicated' | 'ready' | 'suspended' | 'unknown'
  readonly certificate: string
  readonly serial: string
  readonly notAfter: number | null
  readonly admittedAt: number
  readonly thisManager: boolean
  /** Absent for a node without a zone. */
  readonly zone?: string
  /** Absent for a node without labels. */
  readonly labels?: NodeLabels
  /** The id of the token with which the node joined, if the log has it. Absent for the first manager. */
  readonly tokenId?: string
  /** The rule by which the node has joined, and the `sub` of its JWT. */
  readonly joinRule?: { readonly name: string; readonly subject: string }
  /** Present only for a temporary node. The node is removed after it has been disconnected for this long. */
  readonly removeAfterMs?: number
  /** Present if an operator has drained the node. */
  readonly drained?: true
  /** The host name that the node reports; null until this manager has received it. */
  readonly host: string | null
  /**
   * The time of the last contact with the node. Null while the node is connected, and null if the node has never
   * connected to this manager.
   *
   * This time and `host` survive a restart of the manager. If the manager crashes while the node is connected, the time
   * can be up to a minute too early. A crash can also lose the most recent changes: one second of changes, or one
   * second per 1,000 nodes in a larger cluster.
   */
  readonly heardAt: number | null
  /**
   * The version of the node's package, according to the node's own report. For replicas on PostgreSQL, it is the oldest
   * version among them. Absent for a manager that is not running, and for a worker that has sent no such report since
   * this manager started.
   */
  readonly version?: string
  /**
   * What the node can run, according to the node's own report. Absent for a manager, and for a worker that has sent no
   * such report since this manager started.
   */
  readonly runs?: {
    readonly programs: boolean
    readonly containers: boolean
    /** The names of the node's task functions. `''` stands for the function without a name. */
    readonly handlers: readonly string[]
    /** The maximum number of tasks that the node runs at once. Absent if the node has no limit. */
    readonly maxTasks?: number
  }
}

/** The details of one node. */
export interface NodeDetails extends NodeAnswer {
  /** The number of the node's tasks that have not ended. */
  readonly activeTasks: number
  /**
   * The node's newest certificate as PEM, followed by its intermediates. Absent while a request of the node waits for
   * its signature.
   */
  readonly certificatePem?: string
}

export const NODE_STATES: readonly NodeAnswer['state'][] = [
  'ready',
  'disconnected',
  'down',
  'duplicated',
  'suspended',
  'unknown',
]

export interface WaitingNodeAnswer {
  readonly id: string
  readonly role: 'manager' | 'worker'
  /** The expiry of the node's last certificate. */
  readonly notAfter: number | null
  readonly askedAt: number
  readonly approvedUntil: number | null
  /** Null for a node without a zone. */
  readonly zone?: string | null
  /**
   * Why the node waits. `expired`: it came back too late. `duplicated`: two machines use its identity. `joined` and
   * `renewed`: it did so after a restored backup. `two-keys`: two machines ask for its id after a restore, and neither
   * can be approved. `removal-reported`: nodes have reported its removal after a restore.
   */
  readonly reason?: 'duplicated' | 'expired' | 'joined' | 'removal-reported' | 'renewed' | 'two-keys'
}

export interface ApprovedAnswer {
  readonly id: string
  readonly until: number | null
}

/** The result of taking a node's membership or role away. */
export interface NodeLossAnswer {
  readonly id: string
  /** The number of connections that were closed. */
  readonly cutSessions: number
  /** Present if a manager was retired, and servers outside the cluster need new keys for that reason. */
  readonly steps?: readonly RadiusStep[]
}

/** The new role of a node. */
export interface RoleAnswer extends NodeLossAnswer {
  readonly role: 'manager' | 'worker'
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
