// The public types of the nodes that are behind in a rotation. The manager calculates their values.

import type { NodeProgress } from './rotation-state.ts'

/**
 * Why a member has no certificate from the target root of a rotation yet.
 *
 * - `offline`: It has no session, and learns of the rotation when it reconnects.
 * - `waiting`: It has not been asked yet.
 * - `asked`: It was asked recently.
 * - `silent`: It was asked some time ago and is connected, but still presents its old certificate.
 */
export type StragglerReason = 'offline' | 'waiting' | 'asked' | 'silent'

/** A member that has no certificate from the target root of a rotation yet. Times are epoch milliseconds. */
export interface Straggler extends Pick<NodeProgress, 'nodeId' | 'presents' | 'askedAt' | 'asks'> {
  readonly reason: StragglerReason
  /** The time from which the member is due for eviction. `null` if the policy is to wait. */
  readonly evictAt: number | null
}
