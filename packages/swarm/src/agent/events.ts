import type { HeldEvictions } from '@leastwise/identity'
import type { NodeDescription, NodeRole } from '../node-description.ts'
import type { ManagerList, ManagerPeer, NetworkKey } from '../session-update.ts'
import type { AssignmentSet, TaskStatusUpdate } from '../task.ts'
import type { OutputRange, TaskOutput } from '../task-output.ts'
import type { SecretReportQueue } from './secret-report-queue.ts'

/** A node's key, certificates and trust bundle. */
export interface NodeCredentials {
  readonly nodeId: string
  readonly clusterId: string
  readonly role: NodeRole
  /** PKCS#8, DER. Never leaves the node. */
  readonly privateKey: Uint8Array
  /** PEM, leaf first. */
  readonly certificateChain: string
  /** PEM, exactly the bytes received from the manager. */
  readonly trustBundle: Uint8Array
  /** Epoch milliseconds, of the leaf. */
  readonly notBefore: number
  readonly notAfter: number
}

/** What an agent does with its assignments; the host implements it. */
export interface Worker {
  /**
   * Applies one set. Its changes stand in the order to apply them in: new secrets, then tasks, then secrets that go. Sets arrive in order and one at a time; the next waits for this promise. Throwing an error makes the
   * agent open a fresh stream, which begins with a complete set.
   *
   * A set may have been on its way for long. `confirm` asks the manager whether the session is still alive, and rejects if
   * it is not, or if the stream of this set has ended. Call it before a task begins, without holding up the next set.
   */
  readonly applyAssignments: (
    set: AssignmentSet,
    options: {
      readonly signal: AbortSignal
      readonly confirm?: (options: { readonly signal: AbortSignal }) => Promise<void>
    },
  ) => Promise<void>
  /**
   * What to report of tasks, for as long as a session lives; the newest state of each running or just ended task first.
   * Called again for each new session. An update that could not be delivered comes back through a new call, so begin with
   * the present state of every task that the manager may not know of.
   */
  readonly taskStatuses: (options: { readonly signal: AbortSignal }) => AsyncIterable<readonly TaskStatusUpdate[]>
  /**
   * What a task has printed, in its order, for a manager that asks; `null` when nothing is known of the task any more. Give it in parts of some 64 KiB: more is taken only when
   * somebody reads it. Without this nobody can read what the tasks of this node print.
   */
  readonly taskOutput?: (
    taskId: string,
    options: OutputRange & { readonly signal: AbortSignal },
  ) => AsyncIterable<readonly TaskOutput[]> | null
  /** What the worker adds here is sent in its order, again after a lost connection, and to managers alone that take it. */
  readonly secretReports?: SecretReportQueue
}

/** What an agent tells its host, as data. */
export type AgentEvent =
  /** The node has a session with this manager. */
  | { readonly type: 'session'; readonly sessionId: string; readonly address: string }
  /** The session has ended. The node tries again, also with other managers. */
  | { readonly type: 'disconnected'; readonly code: string; readonly address: string; readonly retryInMs: number }
  /** The node was removed from the cluster. It ends its tasks and forgets its identity. */
  | { readonly type: 'evicted' }
  /** The managers of the cluster have changed. */
  | { readonly type: 'managers'; readonly managers: ManagerList }
  /** The node will renew its certificate at this time. */
  | { readonly type: 'renewal-scheduled'; readonly at: number }
  /** The node has a new certificate. `recovered`: after the one before had expired. */
  | { readonly type: 'renewed'; readonly credentials: NodeCredentials; readonly reason: 'asked' | 'due' | 'recovered' }
  /** The certificate could not be renewed. */
  | { readonly type: 'renewal-failed'; readonly code: string; readonly retryAt: number }
  /** The certificate expired too long ago. An operator has to approve the node, which asks again. */
  | { readonly type: 'recovery-waits'; readonly code: 'RECOVERY_AWAITS_APPROVAL'; readonly retryInMs: number }
  /** The manager's clock is ahead of the clock of this machine, by `leastMs` to `mostMs`. `skewed`: the difference is more than five minutes. Set one of the clocks. */
  | { readonly type: 'clock-skew'; readonly leastMs: number; readonly mostMs: number; readonly skewed: boolean }
  /** The node now trusts other roots. */
  | { readonly type: 'trust-bundle'; readonly credentials: NodeCredentials }
  /** The manager sent roots under which this node's certificate is not valid. The node keeps the roots that it has. */
  | { readonly type: 'trust-bundle-refused'; readonly code: string }
  /** The node could not save a new trust bundle or list of managers. It tries again. Until then it uses the new list, but not the new bundle. */
  | {
      readonly type: 'save-failed'
      readonly what: 'managers' | 'trust-bundle'
      readonly code: string
      readonly retryInMs: number
    }
  /** The node has got a valid list of evicted nodes. `evictions` says how many it knows. The list is valid until `validUntil`. */
  | {
      readonly type: 'evictions'
      readonly sequence: number
      readonly evictions: number
      readonly validUntil: number
    }
  /** A list of evicted nodes was not valid, could not be saved, or did not come. */
  | { readonly type: 'evictions-refused'; readonly code: string; readonly retryInMs: number }
  /** This manager sends no lists of evicted nodes. Managers of Docker never do. */
  | { readonly type: 'evictions-unavailable'; readonly address: string }
  /** No list of evicted nodes came in time. Until one comes, services of this node refuse everybody. */
  | { readonly type: 'evictions-stale'; readonly since: number }
  /** The node has applied a set of changes to its tasks and secrets. */
  | {
      readonly type: 'assignments'
      readonly kind: AssignmentSet['kind']
      readonly resultsIn: string
      readonly changes: number
    }
  /** A set of changes could not be applied. The node asks for a complete one. */
  | { readonly type: 'assignments-failed'; readonly code: string; readonly retryInMs: number }
  /** The manager sent a task or a secret that this node cannot read. Such a task is rejected. All others go on. */
  | {
      readonly type: 'assignment-unreadable'
      readonly kind: 'secret' | 'task'
      readonly id: string
      readonly reason: string
    }
  /** The manager refused a report about a task. The node does not send it again. */
  | { readonly type: 'report-refused'; readonly taskId: string; readonly code: string }

/** What an agent needs from its host, apart from the world (clock, randomness). */
export interface AgentOptions {
  readonly credentials: NodeCredentials
  /** Where to find managers, `host:port`; the session then tells of more. */
  readonly managers: readonly [string, ...string[]]
  /** Asked for others before each new try: managers may have moved to where nobody could tell this node. */
  readonly findManagers?: () => readonly string[]
  /** `tls: null` lets the agent fill in what it knows of its own trust. */
  readonly description: NodeDescription
  readonly worker: Worker
  /**
   * Takes the lists of evictions that managers push, for everything on this node that talks to other nodes. Without it the agent asks for
   * none.
   */
  readonly evictions?: HeldEvictions
  /** Must be durable when the promise resolves; only then are the new credentials used. */
  readonly saveCredentials: (credentials: NodeCredentials) => Promise<void>
  /** Told the keys of the network layer in each message that has some. */
  readonly onNetworkKeys?: (keys: readonly NetworkKey[]) => void
  /** Keeps the list of managers for the next start. */
  readonly saveManagers: (managers: readonly ManagerPeer[]) => Promise<void>
  readonly signal: AbortSignal
}
