import type { Writable } from 'node:stream'
import type { Clock, HeldEvictions } from '@leastwise/identity'
import type { AgentOptions, NodeCredentials } from '@leastwise/swarm'
import type { LinkOptions, PendingKey, RunAgentOptions } from '@leastwise/swarm/node'
import type { AnnounceNode } from '../contract/events.ts'
import type { ServiceTls } from '../services/service-types.ts'
import type { Address } from '../system/address.ts'
import type { DeliveryPlace } from './secrets/delivery-place.ts'
import type { TaskHandler } from './tasks/task-handler.ts'
import type { TaskHistory } from './tasks/task-history.ts'
import type { AskManagers } from './trust/manager-source.ts'
import type { NodeTrust, SignedPolicy } from './trust/node-trust.ts'
import type { TrustMark } from './trust/trust-mark.ts'

/** A node that has its identity. */
export interface JoinedNode {
  readonly credentials: NodeCredentials
  readonly evictions: HeldEvictions
  readonly tls: ServiceTls
}

/** What a node needs to join and to work. */
export interface NodeSettings extends LinkOptions {
  readonly directory: string
  /** Where managers are; one is enough. */
  readonly managers: readonly [Address, ...Address[]]
  /** Asked for others before each new try. */
  readonly findManagers?: () => readonly string[]
  /** Needed when the node has no identity yet. Otherwise it is `optional`, and only compared with the identity. */
  readonly token: (need?: 'optional') => string
  /** What it calls itself; the name of this machine unless given. */
  readonly name?: string
  /** A directory in memory for secrets; null for one of the node's own choice. */
  readonly secrets: string | null
  /** Lets secrets go to the disk where the system has no memory for them. */
  readonly writeSecretsToDisk?: boolean
  /** Where to answer other nodes; null for nowhere. */
  readonly serveAt: Address | null
  /** Directories that tasks may use although the node is not root. */
  readonly share: readonly string[]
  /** What does the tasks that have a specification in place of a command. */
  readonly handler?: Promise<TaskHandler>
  /** Given where the node keeps its own, whose signatures tasks need; they need none unless given. */
  readonly trust?: (home: string) => NodeTrust
  /** Gets what the commands of tasks print; nobody does unless given. */
  readonly echo?: Writable
  readonly announce: AnnounceNode
  /** Told once, when the node has its identity. */
  readonly joined?: (node: JoinedNode) => void
  readonly onNetworkKeys?: AgentOptions['onNetworkKeys']
  readonly signal: AbortSignal
  /** Fires with `signal` or after it, and ends the grace periods of the tasks. */
  readonly kill?: AbortSignal
  /** {@link openNodeDirectory} unless given. */
  readonly openHome?: (settings: NodeSettings, beginTrust: BeginTrust) => Promise<NodeHome>
  /** The system's unless given. */
  readonly clock?: Clock
}

/** Called before a node joins, or meets any manager, with where it keeps its own. Whoever trusts without a source has it join first. */
export type BeginTrust = (home: string, mark: TrustMark, managers: AskManagers) => Promise<SignedPolicy | null>

/** What a node keeps, and where its tasks find their secrets. */
export interface NodeHome
  extends Pick<AgentOptions, 'managers' | 'saveCredentials' | 'saveManagers'>,
    Required<Pick<RunAgentOptions, 'saveRecoveryKey'>> {
  /** No task sees it. */
  readonly path: string
  readonly credentials: NodeCredentials
  readonly evictions: HeldEvictions
  readonly history: TaskHistory
  /** What its operators have signed; null for a node that does whatever its managers say. */
  readonly policy: SignedPolicy | null
  readonly place: DeliveryPlace
  /** Null when no request for the next identity is under way. */
  readonly recoveryKey: PendingKey | null
  /** Called once, when everything else has ended. A node that was thrown out forgets what it knew. */
  readonly leave: (end: 'evicted' | 'stopped') => Promise<void>
}
