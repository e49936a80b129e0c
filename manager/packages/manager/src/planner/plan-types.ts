/** The state that a service should have. */
export interface DesiredService {
  readonly replicas: number
  /** The revision number, which identifies what the copies should run. A copy with another revision is replaced. */
  readonly revision: number
  /** How long a new copy must run before the next one is replaced or moved. */
  readonly monitorMs: number
  /**
   * The revision to which all copies return while `update` is `stopped`. Without it, each copy keeps its own revision
   * after a failed update.
   */
  readonly fallbackRevision?: number
}

/** One copy (replica) of a service. The copy keeps its slot number when its task is replaced by a new task. */
export interface ServiceCopy {
  /** A number from 1 up that no other copy of the service has. */
  readonly slot: number
  readonly revision: number
  /** The node of the copy's current or most recent task. */
  readonly nodeId: string
  /**
   * The caller of `planService` sets `running` when the task has started. The caller sets `failed` when the task has
   * ended by itself, with any exit code, and `stopped` when the task has ended otherwise. The steps of a plan set the
   * other states.
   */
  readonly state: 'failed' | 'running' | 'starting' | 'stopped' | 'stopping' | 'waiting'
  /**
   * The task's start and end times, in epoch milliseconds. The caller of `planService` sets them together with `state`.
   */
  readonly startedAt: number | null
  readonly endedAt: number | null
  /**
   * The node id for each of the copy's latest consecutive failures. The length of this list determines the pause before
   * the next start.
   */
  readonly failedOn: readonly string[]
  /** How many tasks the copy has had. */
  readonly starts: number
  /** True if the copy's data is on the node `nodeId`. The copy then never starts on another node. */
  readonly hasData?: boolean
  /**
   * True until the caller has prepared the copy's successor. In a running update, the copy then restarts with its own
   * revision. While it pauses before a restart, the plan has a `stop` step for it, so that the caller can prepare.
   */
  readonly keepsRevision?: boolean
}

/** The data about a node that is needed to plan one service. */
export interface ServiceNode {
  readonly id: string
  /** A node that is `away` keeps its copies. The copies of a `lost` node start elsewhere. */
  readonly state: 'away' | 'lost' | 'ready'
  /**
   * For a ready node, the time since which the scheduler has been in contact with the node without interruption, in
   * epoch milliseconds. `monitorMs` is counted from this time at the earliest. By default, the contact is assumed to
   * have had no interruption.
   */
  readonly readySince?: number
  /** The revisions that the node is able and allowed to run. */
  readonly revisions: readonly number[]
  /**
   * The number of tasks on the node, across all services. Among nodes with the same number of copies, the node with
   * fewer tasks is preferred.
   */
  readonly tasks: number
  /** How many more tasks the node accepts. The default is no limit. */
  readonly room?: number
  /** The most copies of this service that the node can run at once, such as 1 for a fixed port. The default is no limit. */
  readonly maxCopies?: number
  /**
   * True if a copy would probably fail on this node. No running copy is moved to the node. A waiting copy starts there
   * only if no other node can take it.
   */
  readonly isAvoided?: boolean
  /** A drained node gets no copy, and its copies move. */
  readonly isDrained?: boolean
  /**
   * True if the node will probably accept copies soon. A copy then waits for this node instead of starting on a node
   * that already has a copy.
   */
  readonly isExpected?: boolean
}

/** The state that a service has. */
export interface ActualService {
  /** The time, in epoch milliseconds. */
  readonly now: number
  /**
   * The state of the rolling update. The caller of `planService` sets `running` when it changes the revision. The steps
   * of a plan set the other values.
   */
  readonly update: 'none' | 'running' | 'stopped'
  readonly copies: readonly ServiceCopy[]
  /** The cluster's nodes. A node that is missing from this list is treated as removed. */
  readonly nodes: readonly ServiceNode[]
}

/**
 * One step of a plan. Each step with a `copy`, except `forget`, replaces the caller's stored copy with the same slot.
 *
 * - `start`: start a task of `copy.revision` on `copy.nodeId`.
 * - `stop`: ask the copy's node to stop its task. In an update or a drain, `successor` says what will replace the task.
 *   The caller can prepare the successor first, and leave the step out until then.
 * - `abandon`: treat the task as ended, without a confirmation from its node.
 * - `wait`: the copy's task has ended, and the copy waits for its next start. The caller only stores the copy.
 * - `forget`: delete the copy.
 * - `stop-update`: the copy has failed, so set `update` to `stopped`.
 * - `end-update`: set `update` to `none`.
 */
export type ServiceStep =
  | {
      readonly type: 'abandon' | 'forget' | 'start' | 'stop' | 'stop-update' | 'wait'
      readonly copy: ServiceCopy
      readonly successor?: Pick<ServiceCopy, 'nodeId' | 'revision'>
    }
  | { readonly type: 'end-update' }

/** The next steps for a service. */
export interface ServicePlan {
  /** Apply these steps, and then plan again. */
  readonly steps: readonly ServiceStep[]
  /** The time at which to plan again if nothing changes; null if only a change needs a new plan. */
  readonly wakeAt: number | null
  /** True if a copy should start or move, and no node can take it. */
  readonly lacksNode: boolean
  /**
   * True if no update is in progress or stopped, and exactly the desired number of copies is running stably with the
   * desired revision.
   */
  readonly isSettled: boolean
}
