import type { RotationMember, RotationMembers } from './members-behind.ts'
import type { RotationPolicy } from './policy.ts'
import type { AuthorityRoot, NodeProgress, RootBridge, Rotation } from './rotation-state.ts'

/** The load of the certificate issuer, as the application measures it. A root rotation slows down if it is too high. */
export interface IssuingLoad {
  /** The time from a request's arrival to its certificate, in milliseconds. Use a high percentile of the last batch. */
  readonly issueLatencyMs: number
  /** The number of requests that wait to be signed. */
  readonly queueDepth: number
}

/**
 * Records which root has issued the certificate that a node presented. Verify the chain before you create this record.
 */
export interface RootObservation {
  readonly nodeId: string
  /** The id of the root, from {@link rootIdOf}. */
  readonly rootId: string
  /** The expiry of the presented certificate in epoch milliseconds. */
  readonly notAfter: number
}

/** Commands of a root rotation. Times are epoch milliseconds. */
export type RotationCommand =
  /** Sets the policy of the rotation, and changes nothing else. It can be sent again at any time. */
  | { readonly type: 'plan-rotation'; readonly policy: RotationPolicy; readonly now: number }
  /**
   * Adds the new root. From then on, all nodes should trust both roots. During a rotation, it replaces the target root.
   * The current root must have signed `crossSigned`, and the caller must have checked that.
   */
  | {
      readonly type: 'start-rotation'
      readonly root: AuthorityRoot
      readonly crossSigned: string
      readonly now: number
    }
  /** Makes the new root issue all certificates from now on. */
  | { readonly type: 'begin-reissue'; readonly now: number }
  /**
   * Selects the next nodes to ask for a renewal. Pass all members each time, either as a list, which is read in full,
   * or as {@link RotationMembers}.
   */
  | {
      readonly type: 'next-batch'
      readonly members: readonly RotationMember[] | RotationMembers
      readonly load: IssuingLoad
      readonly now: number
    }
  /** Records from which roots these nodes have presented certificates. All observations go into one event. */
  | { readonly type: 'observe'; readonly nodes: readonly RootObservation[]; readonly now: number }
  /** Abandons the new root. The old root was trusted throughout, and stays the current root. */
  | { readonly type: 'abort-rotation'; readonly now: number }
  /**
   * Makes the new root the only trusted root, and drops the old root's key. Pass all members. The command is refused if
   * any of them has not renewed.
   */
  | {
      readonly type: 'finish-rotation'
      readonly members: readonly string[] | RotationMembers
      readonly now: number
    }
  /**
   * Ends the rotation after the join tokens of the old root have expired. With `early`, it ends their validity at once.
   */
  | { readonly type: 'close-rotation'; readonly now: number; readonly early?: true }

/**
 * Events of a root rotation. `rotation-started` and `rotation-restored` may contain a private key, so store the events
 * in an encrypted log.
 */
export type RotationEvent =
  | { readonly type: 'rotation-planned'; readonly policy: RotationPolicy; readonly at: number }
  | {
      readonly type: 'rotation-started'
      readonly root: AuthorityRoot
      readonly rootId: string
      readonly crossSigned: string
      readonly at: number
    }
  | { readonly type: 'reissue-begun'; readonly at: number }
  /** These nodes should be asked to renew as soon as this event is durable. */
  | { readonly type: 'batch-asked'; readonly nodes: readonly string[]; readonly window: number; readonly at: number }
  | { readonly type: 'nodes-observed'; readonly nodes: readonly RootObservation[]; readonly at: number }
  | { readonly type: 'rotation-aborted'; readonly at: number }
  | {
      readonly type: 'rotation-finished'
      readonly at: number
      readonly bridgeUntil: number
      readonly tokensUntil: number
    }
  /** An aborted rotation has ended: all nodes have certificates from the old root again. */
  | { readonly type: 'rotation-reverted'; readonly at: number }
  | { readonly type: 'rotation-closed'; readonly at: number }
  /**
   * Restores the rotation from a snapshot, without the progress of its nodes. That follows in
   * `rotation-nodes-restored`.
   */
  | {
      readonly type: 'rotation-restored'
      readonly aims: number
      readonly bridges: readonly RootBridge[]
      readonly rotation: Omit<Rotation, 'progress'> | null
    }
  /** Restores the progress of some nodes from a snapshot. */
  | { readonly type: 'rotation-nodes-restored'; readonly nodes: readonly NodeProgress[] }
