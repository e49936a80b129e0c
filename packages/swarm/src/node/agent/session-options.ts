import type { HeldEvictions } from '@leastwise/identity'
import type { AgentEvent, Worker } from '../../agent/events.ts'
import type { NodeDescription } from '../../node-description.ts'
import type { Clock, RandomSource } from '../../ports.ts'
import type { SessionNotice } from '../../wire/session-message.ts'
import type { ManagerLink } from './manager-link.ts'

/** What one session works with. */
export interface AgentSessionOptions {
  readonly address: string
  readonly nodeId: string
  /** Carries the streams, for as long as the session lives. */
  readonly streams: ManagerLink
  /** Carries the short calls; after a renewal it is a connection with the new identity. */
  readonly calls: () => ManagerLink
  readonly description: NodeDescription
  /** The last session that this process has had, '' for none: a manager that meets another holder of the identity can tell. */
  readonly last: string
  /** How long the manager may take to begin the session, in milliseconds. */
  readonly patienceMs: number
  /** Ends the session before this one, which uses the same worker. */
  readonly takeOver: () => Promise<void>
  readonly worker: Worker
  /** `null` for a node that goes by no evictions. */
  readonly evictions: HeldEvictions | null
  /** PEM of the roots that the node trusts now. */
  readonly trustBundle: () => Uint8Array
  readonly clock: Clock
  readonly random: RandomSource
  readonly emit: (event: AgentEvent) => void
  /** Acts on what the manager says; the next message waits for it. */
  readonly onNotice: (notice: SessionNotice) => Promise<void>
  readonly signal: AbortSignal
}
