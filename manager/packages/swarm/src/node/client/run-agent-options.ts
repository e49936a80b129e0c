import type { ClockSkew } from '@leastwise/membership/renewal/skew.ts'
import type { PendingKey } from '@leastwise/mtls/key-file/next-key.ts'
import type { AgentOptions } from '../../client/events.ts'
import type { Clock, RandomSource } from '../../ports.ts'
import type { LinkOptions } from './manager-link.ts'

/** Options of {@link runAgent}. */
export interface RunAgentOptions extends AgentOptions, LinkOptions {
  /**
   * The key that {@link RunAgentOptions.saveRecoveryKey} saved. The key is needed if the last run crashed after it
   * requested a new certificate and before it saved that certificate. If the previous certificate no longer works, the
   * manager accepts only this key.
   */
  readonly recoveryKey?: PendingKey
  /**
   * Called before a certificate for a new key is requested. The key must be durable when the promise resolves. It is no
   * longer needed once credentials with a different key are saved. Without this option, a crash during a renewal may
   * lose the identity.
   */
  readonly saveRecoveryKey?: (key: PendingKey) => Promise<void>
  /**
   * Called for each session message, before the trust bundle in that message is used. `drain` says whether connections
   * that were verified with former roots may finish their requests.
   */
  readonly onFormerRoots?: (drain: boolean) => void
  /** Called for each session message, with all nodes whose identity two machines use. Refuse them as peers. */
  readonly onDuplicatedNodes?: (nodeIds: readonly string[]) => void
  /**
   * Called with the offset of the manager's clock: at the start of each session, about every five minutes, and after
   * this machine's clock was changed. Null means that the manager does not report its time.
   */
  readonly onManagerTime?: (skew: ClockSkew | null) => void
  /**
   * For a node that signs or verifies requests. `isWanted` is called before each heartbeat, which reads the manager's
   * clock if the result is true. `take` gets the manager's time ticket, before `onManagerTime` is called.
   */
  readonly timeTickets?: { readonly isWanted: () => boolean; readonly take: (ticket: string) => void }
  /**
   * Called once, at the start, with two functions. `leave` removes the node from the cluster, and also resolves if the
   * node was already removed. `stop` tells the manager that the node stops intentionally. Both functions reject with
   * `MANAGER_UNREACHABLE`, or with `MANAGER_REFUSED` if the manager does not implement the call.
   */
  readonly onDeparture?: (
    calls: Readonly<Record<'leave' | 'stop', (options: { readonly signal: AbortSignal }) => Promise<void>>>,
  ) => void
  /**
   * Called once, at the start. Call `renewIfExpired` when the application finds that the certificate has expired, as
   * after a suspension. The recovery then starts at once. Wait for `whenIdle` before you stop the agent. It resolves
   * when no attempt to renew is under way, or when the signal aborts.
   */
  readonly onRenewer?: (renewer: {
    readonly renewIfExpired: () => void
    readonly whenIdle: (options: { readonly signal: AbortSignal }) => Promise<void>
  }) => void
  /**
   * Called once, at the start. Call `retryNow` when a manager has become reachable. It ends the pause after a failed
   * session, renewal or recovery.
   */
  readonly onRetrier?: (retryNow: () => void) => void
  /**
   * Called if a manager confirms that it will never accept the node's identity again, as after a restore of the node's
   * disk. The event about the failure follows. Stop the agent then. Without this option the agent keeps trying.
   */
  readonly onIdentityLost?: () => void
  /**
   * Lets the node return to a manager that was restored from a backup. The agent adds `keyLinks` to its credentials,
   * and reports the evictions that the manager has lost. If the manager refuses the node for 15 minutes,
   * `onIdentityLost` is called. Without this option, it is called at once.
   */
  readonly afterRestore?: {
    /** Stores signed lists of evictions. `read` gives at least the newest megabyte of them, the oldest first. */
    readonly signedLists: {
      readonly keep: (list: Uint8Array) => Promise<void>
      readonly read: () => Promise<readonly Uint8Array[]>
      /** Whether an earlier process has saved the list of a restored manager, and has ended before its own report. */
      readonly isOwed?: () => boolean
      /** Called with false when a manager has got the lists. */
      readonly setOwed?: (isOwed: boolean) => Promise<void>
    }
    /**
     * Called if the key links do not suffice. Resolve with true if the application has joined as a new node, with false
     * to wait for an operator's approval, and reject to be called again.
     */
    readonly joinAgain: (signal: AbortSignal) => Promise<boolean>
  }
  /**
   * Returns the JWT for a certificate renewal, for a node that has joined through a join rule. Such a node cannot
   * recover an expired identity. If its certificate expires, the agent ends as if the node were evicted.
   */
  readonly renewalJwt?: (clusterId: string, options: { readonly signal: AbortSignal }) => Promise<string>
  readonly clock: Clock
  readonly random: RandomSource
}
