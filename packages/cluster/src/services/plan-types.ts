/** The state that a service should have. */
export interface DesiredService {
  readonly replicas: number
  /** Identifies what the copies should run. A copy with another number is replaced. */
  readonly revision: number
  /** How long a new copy must run before the next one is replaced or moved. */
  readonly monitorMs: number
}

/** One copy of a service. It keeps its slot while one task follows another. */
export interface ServiceCopy {
  /** A number from 1 up that no other copy of the service has. */
  readonly slot: number
  readonly revision: number
  /** The node of its present or last task. */
  readonly nodeId: string
  /**
   * The host sets `running` when the task has started. When the task has ended, it sets `failed` if the task ended by
   * itself, with any exit code, and otherwise `stopped`. The steps of a plan set the other states.
   */
  readonly state: 'failed' | 'running' | 'starting' | 'stopped' | 'stopping' | 'waiting'
  /** The host sets these times of the task together with the state, in epoch milliseconds. */
  readonly startedAt: number | null
  readonly endedAt: number | null
  /** The nodes of its last failures in a row. Their number decides the pause before the next start. */
  readonly failedOn: readonly string[]
  /** How many tasks the copy has had. */
  readonly starts: number
}

/** A node, as one service sees it. */
export interface ServiceNode {
  readonly id: string
  /** A node that is `away` keeps its copies. The copies of a `lost` node start elsewhere. */
  readonly state: 'away' | 'lost' | 'ready'
  /**
   * The time since which the host has been in contact with a ready node, in epoch milliseconds. A copy counts as
   * monitored only from then on. The default is that the contact was never interrupted.
   */
  readonly readySince?: number
  /** The revisions that the node can run and may run. */
  readonly revisions: readonly number[]
  /** The number of its tasks, of all services. It decides between nodes with equally many copies. */
  readonly tasks: number
  /** How many more tasks it accepts. The default is no limit. */
  readonly room?: number
  /** A drained node gets no copy, and its copies move. */
  readonly isDrained?: boolean
  /** The node will probably accept copies in a moment. A copy waits for it, rather than share a node with another. */
  readonly isExpected?: boolean
}

/** The state that a service has. */
export interface ActualService {
  /** The time, in epoch milliseconds. */
  readonly now: number
  /** The host sets `running` when it changes the revision. The steps of a plan set the other values. */
  readonly update: 'none' | 'running' | 'stopped'
  readonly copies: readonly ServiceCopy[]
  /** A node that is not listed was removed. */
  readonly nodes: readonly ServiceNode[]
}

/**
 * One step of a plan. Each step with a `copy`, except `forget`, replaces the host's record of that slot.
 *
 * - `start`: start a task of `copy.revision` on `copy.nodeId`.
 * - `stop`: ask the copy's node to stop its task.
 * - `abandon`: give up the task without an answer from its node.
 * - `wait`: the end of the task has been counted. The host only stores the copy.
 * - `forget`: delete the copy.
 * - `stop-update`: the copy has failed, so set `update` to `stopped`.
 * - `end-update`: set `update` to `none`.
 */
export type ServiceStep =
  | { readonly type: 'abandon' | 'forget' | 'start' | 'stop' | 'stop-update' | 'wait'; readonly copy: ServiceCopy }
  | { readonly type: 'end-update' }

/** The next steps for a service. */
export interface ServicePlan {
  /** Apply these steps, and then plan again. */
  readonly steps: readonly ServiceStep[]
  /** The time at which to plan again if nothing changes; null if only a change needs a new plan. */
  readonly wakeAt: number | null
  /** True if a copy should start or move, and no node can take it. */
  readonly lacksNode: boolean
  /** True if exactly the wanted copies run. */
  readonly isSettled: boolean
}
