import type { ClockSkew } from '@leastwise/identity'
import type { AgentOptions } from '../../agent/events.ts'
import type { Clock, RandomSource } from '../../ports.ts'
import type { PendingKey } from './certificate-request.ts'
import type { LinkOptions } from './manager-link.ts'

/** Options of {@link runAgent}. */
export interface RunAgentOptions extends AgentOptions, LinkOptions {
  /**
   * The key that {@link RunAgentOptions.saveRecoveryKey} saved. It is needed if the last run crashed between requesting
   * its next identity and saving it. If the previous identity no longer works, the manager accepts only this key.
   */
  readonly recoveryKey?: PendingKey
  /**
   * Called before a certificate for a new key is requested. The key must be durable when the promise resolves. It is no
   * longer needed once credentials with a different key are saved. Without this option, a crash during a renewal may
   * lose the identity.
   */
  readonly saveRecoveryKey?: (key: PendingKey) => Promise<void>
  /**
   * Called for each message of a manager, before its trust bundle is used. `drain` says whether connections under
   * former roots may finish their requests.
   */
  readonly onFormerRoots?: (drain: boolean) => void
  /**
   * Called with the offset of the manager's clock: at the start of each session, about every five minutes, and after
   * this machine's clock was changed. Null means that the manager does not report its time.
   */
  readonly onManagerTime?: (skew: ClockSkew | null) => void
  /**
   * Called once, at the start, with the functions by which the node announces that it leaves or stops. `leave` removes
   * the node from the cluster, and also resolves if it was removed before. `stop` says that the node stops on purpose.
   * Both reject with `MANAGER_UNREACHABLE`, or with `MANAGER_REFUSED` if the manager does not know the call.
   */
  readonly onDeparture?: (
    calls: Readonly<Record<'leave' | 'stop', (options: { readonly signal: AbortSignal }) => Promise<void>>>,
  ) => void
  /**
   * Returns the JWT for a renewal, for a node that has joined by a rule. Such a node cannot recover, so it ends as
   * evicted if its certificate expires.
   */
  readonly renewalJwt?: (clusterId: string, options: { readonly signal: AbortSignal }) => Promise<string>
  readonly clock: Clock
  readonly random: RandomSource
}
