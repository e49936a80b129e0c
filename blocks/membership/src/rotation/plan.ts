// The public types of a rotation's plan. The manager calculates their values.

import type { RotationPhase } from './rotation-state.ts'
import type { Straggler } from './stragglers.ts'

/**
 * A condition that delays or prevents a root rotation.
 *
 * - `dead-nodes`: Some members have no session. If the policy is to wait, the rotation ends only when they reconnect or
 *   are removed.
 * - `external-ca-unreachable`: Nothing can be issued or cross-signed.
 * - `root-key-elsewhere`: The current root's key is not stored in the cluster, so its holder must cross-sign the new
 *   root.
 * - `root-vouches-for-none`: The current root cannot cross-sign, because it allows no CA below it or has name
 *   constraints.
 * - `root-ends-soon`: The current root expires before new node certificates would.
 * - `bridge-pending`: Some nodes may still trust only an earlier root. Two more rotations would make their chains too
 *   long.
 * - `too-many-stragglers`: The deadline has passed, but more nodes have not renewed than the policy allows to evict.
 */
export type RotationBlockerCode =
  | 'dead-nodes'
  | 'external-ca-unreachable'
  | 'root-key-elsewhere'
  | 'root-vouches-for-none'
  | 'root-ends-soon'
  | 'bridge-pending'
  | 'too-many-stragglers'

/** A condition that delays or prevents a root rotation, with the affected nodes. */
export interface RotationBlocker {
  readonly code: RotationBlockerCode
  /**
   * Whether the condition prevents the rotation from starting or ending. Otherwise it only makes the rotation slower or
   * riskier.
   */
  readonly fatal: boolean
  readonly nodes: readonly string[]
  /** The time at which the condition ends by itself, in epoch milliseconds. `null` if that is unknown. */
  readonly until: number | null
}

/** The forecast or the progress of a root rotation: affected nodes, speed, remaining time and obstacles. */
export interface RotationPlan {
  readonly phase: RotationPhase | 'idle'
  /** The total number of members that need a certificate from the target root. */
  readonly affected: number
  readonly converged: number
  readonly remaining: number
  /** The number of nodes that may currently renew at the same time. */
  readonly window: number
  /**
   * The nodes that renew per second. It is measured since the first request, or else estimated from the window and the
   * current load.
   */
  readonly pacePerSecond: number
  /**
   * Milliseconds until all nodes have moved to the new root or are evicted. `null` if that depends on unreachable
   * nodes.
   */
  readonly etaMs: number | null
  readonly stragglers: readonly Straggler[]
  readonly blockers: readonly RotationBlocker[]
  /**
   * The effect of `abort-rotation` now. `free`: nothing has to be undone. `reverts`: nodes have to renew again under
   * the old root. `too-late`: the rotation can no longer be aborted.
   */
  readonly abort: 'free' | 'reverts' | 'too-late'
}
