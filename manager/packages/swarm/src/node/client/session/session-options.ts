import type { HeldEvictions } from '@leastwise/membership/eviction/held-evictions.ts'
import type { ClockSkew } from '@leastwise/membership/renewal/skew.ts'
import type { AgentEvent, Worker } from '../../../client/events.ts'
import type { NodeDescription } from '../../../node-description.ts'
import type { Clock, RandomSource } from '../../../ports.ts'
import type { SessionNotice } from '../../../wire/session-message.ts'
import type { ManagerLink } from '../manager-link.ts'
import type { RunAgentOptions } from '../run-agent-options.ts'
import type { EvictionOffers } from './eviction-offers.ts'
import type { ReportOffers } from './report-offers.ts'

/** The options of one session. */
export interface AgentSessionOptions {
  readonly address: string
  readonly nodeId: string
  /** The connection for streaming calls. It is used until the session ends. */
  readonly streams: ManagerLink
  /** Returns the connection for unary calls. After a renewal it returns a connection with the new identity. */
  readonly calls: () => ManagerLink
  readonly description: NodeDescription
  /**
   * The id of this process's previous session, or ''. The manager uses this id to detect a second process with the same
   * identity.
   */
  readonly lastSessionId: string
  /** How long the manager may take to begin the session, in milliseconds. */
  readonly startTimeoutMs: number
  /** Whether this session replaces one with a manager that cannot read the cluster's log. */
  readonly leavesCutOffManager: boolean
  /** Called after each heartbeat for which the manager says that it cannot read the cluster's log. */
  readonly onCutOff: () => void
  /** Ends the previous session, which uses the same worker. */
  readonly takeOver: () => Promise<void>
  readonly worker: Worker
  /** The node's eviction list; `null` if the node does not use eviction lists. */
  readonly evictions: HeldEvictions | null
  readonly evictionOffers?: EvictionOffers | undefined
  /** Returns the root certificates that the node trusts now, in PEM. */
  readonly trustBundle: () => Uint8Array
  readonly clock: Clock
  readonly random: RandomSource
  readonly emit: (event: AgentEvent) => void
  /** Handles a message from the manager. The next message waits until the returned promise resolves. */
  readonly onNotice: (notice: SessionNotice) => Promise<void>
  readonly onManagerTime?: ((skew: ClockSkew | null) => void) | undefined
  readonly timeTickets?: RunAgentOptions['timeTickets']
  readonly signal: AbortSignal
}

/** The options of a session that the manager has accepted. */
export type RunningSession = AgentSessionOptions & { readonly sessionId: string; readonly offers: ReportOffers }
