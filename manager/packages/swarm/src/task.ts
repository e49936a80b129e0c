/** The state of a task. The states have Docker Swarm's names, and are listed in the order in which they can occur. */
export type TaskState =
  | 'new'
  | 'pending'
  | 'assigned'
  | 'accepted'
  | 'preparing'
  | 'ready'
  | 'starting'
  | 'running'
  | 'complete'
  | 'shutdown'
  | 'failed'
  | 'rejected'
  | 'remove'
  | 'orphaned'

/** The file through which a task receives one secret: its name, owner and mode. */
export interface SecretFile {
  readonly secretId: string
  readonly secretName: string
  /** File name under `/run/secrets`. */
  readonly target: string
  /** The numeric user id as a string, as Docker writes it. With `''` the worker chooses the owner. */
  readonly uid: string
  /** The numeric group id as a string. With `''` the worker chooses the group. */
  readonly gid: string
  /** Permission bits, for instance `0o400`. */
  readonly mode: number
  /** True if the task has asked for this mode, although it is the default. Docker's managers never say so. */
  readonly isModeGiven?: boolean
}

/** The program that a task runs, with its environment and secrets. */
export interface ContainerSpec {
  /** The image reference. An application that starts plain processes leaves it `''`. */
  readonly image: string
  readonly labels: Readonly<Record<string, string>>
  /** The command. If it is not empty, it replaces the image's entry point. */
  readonly command: readonly string[]
  readonly args: readonly string[]
  readonly hostname: string
  /** `NAME=value` pairs. Never put secrets here. */
  readonly env: readonly string[]
  readonly dir: string
  /** The user to run as: `user[:group]`, or `''`. */
  readonly user: string
  readonly stopGraceMs: number
  readonly secrets: readonly SecretFile[]
  /**
   * The SwarmKit names of fields that the manager has set and this package does not support, such as `read_only`,
   * `capability_drop` or `resources`. Absent if there are none. Refuse a task with such fields, because the task would
   * get more rights than intended, or fewer rights than it needs.
   */
  readonly unsupported?: readonly string[]
}

/** A task, as it is assigned to one node. */
export interface Task {
  readonly id: string
  readonly nodeId: string
  /** The id of the task's service; `''` if the task belongs to no service. */
  readonly serviceId: string
  readonly serviceName: string
  /** The number of the replica, from `1`; `0` if the task is not a replica. */
  readonly slot: number
  readonly container: ContainerSpec
  /** The last state that the manager knows. */
  readonly state: TaskState
  /**
   * The state that the manager wants. A node starts the task when this is `running`, and stops the task when this is
   * `shutdown` or any later state.
   */
  readonly desiredState: TaskState
  /** The networks that the task attaches to. Docker engines need at least one, and `host` works everywhere. */
  readonly networks: readonly TaskNetwork[]
}

/** A network to which a task is attached. */
export interface TaskNetwork {
  readonly id: string
  readonly name: string
  /** Driver name, for instance `host`. */
  readonly driver: string
}

/** A secret as a node receives it. */
export interface AssignedSecret {
  readonly id: string
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
  readonly value: Uint8Array
}

/** A task or a secret that an assignment set adds to a node or updates on a node. */
export type AssignedItem =
  { readonly kind: 'secret'; readonly secret: AssignedSecret } | { readonly kind: 'task'; readonly task: Task }

/** One step of an {@link AssignmentSet}. A removal carries only the kind and the id. */
export type AssignmentChange =
  | { readonly action: 'update'; readonly item: AssignedItem }
  | { readonly action: 'remove'; readonly item: { readonly kind: 'secret' | 'task'; readonly id: string } }

/**
 * The tasks and secrets of a node: all of them (`complete`), or the changes since the previous set (`incremental`).
 *
 * The first set of a stream is complete, and its `appliesTo` is `''`. The `appliesTo` of each later set equals the
 * `resultsIn` of the previous set. New secrets come before the tasks that need them, and removed secrets after those
 * tasks. An agent restores this order if a manager sends the changes in another order.
 */
export interface AssignmentSet {
  readonly kind: 'complete' | 'incremental'
  readonly appliesTo: string
  readonly resultsIn: string
  readonly changes: readonly AssignmentChange[]
  /**
   * The tasks and secrets that could not be decoded. `changes` contains no update for these items. Absent if there are
   * none. The agent itself reports such tasks as rejected.
   */
  readonly unreadable?: readonly UnreadableItem[]
}

/** A task or a secret from a manager that this package cannot read, for example a task without a container. */
export interface UnreadableItem {
  readonly kind: 'secret' | 'task'
  /** The id as it was sent. It may be invalid. */
  readonly id: string
  readonly reason: string
}

/** A node's report about one of its tasks. */
export interface TaskStatusUpdate {
  readonly taskId: string
  readonly state: TaskState
  /** The time of the status, in epoch milliseconds. */
  readonly at: number
  readonly message: string
  /** The error message if the task failed or was rejected. Never put secrets here. */
  readonly error: string
  /** The exit code; `null` while the task runs, or if it never ran. */
  readonly exitCode: number | null
  /** The process id of the task, or 0 if there is none. */
  readonly pid: number
}
