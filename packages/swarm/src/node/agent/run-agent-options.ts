import type { AgentOptions } from '../../agent/events.ts'
import type { Clock, RandomSource } from '../../ports.ts'
import type { PendingKey } from './certificate-request.ts'
import type { LinkOptions } from './manager-link.ts'

/** Options of {@link runAgent}. */
export interface RunAgentOptions extends AgentOptions, LinkOptions {
  /**
   * What {@link RunAgentOptions.saveRecoveryKey} kept, when the last run died between asking for its next identity and saving it: when the
   * one that it has is worth nothing by then, the manager takes only this key.
   */
  readonly recoveryKey?: PendingKey
  /**
   * Called before the manager is asked for a certificate of a new key. Durable when the promise resolves; of no more use once credentials with
   * another key than before are saved. Without it such a death may cost the identity.
   */
  readonly saveRecoveryKey?: (key: PendingKey) => Promise<void>
  /** Told with each message of a manager, before its trust bundle is used: whether connections under former roots may drain. */
  readonly onFormerRoots?: (drain: boolean) => void
  readonly clock: Clock
  readonly random: RandomSource
}
