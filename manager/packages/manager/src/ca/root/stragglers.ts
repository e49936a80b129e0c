// Finds the nodes that are behind in a root rotation, and decides which of them are evicted.

import { toNumber } from '@leastwise/base'
import type { FoundedAuthority } from '@leastwise/membership/rotation/founded.ts'
import type { RotationMember } from '@leastwise/membership/rotation/members-behind.ts'
import { type MembersBehind, membersOf, type RotationMembers } from '@leastwise/membership/rotation/members-behind.ts'
import type { RotationPolicy } from '@leastwise/membership/rotation/policy.ts'
import { aimOf, asksNodes, isUnderWay } from '@leastwise/membership/rotation/progress.ts'
import type { NodeProgress, Rotation } from '@leastwise/membership/rotation/rotation-state.ts'
import { type Straggler, type StragglerReason } from '@leastwise/membership/rotation/stragglers.ts'

/**
 * Returns the time at which members that have not renewed are due for eviction. Returns `null` if the policy waits for
 * them, or if the rotation is not in the phase `reissuing`.
 */
export function evictionDeadline(rotation: Rotation): number | null {
  const { stragglers } = rotation.policy
  // Reverting needs no evictions, because certificates from the abandoned root also chain to the current root.
  const counts = rotation.phase === 'reissuing' && stragglers.mode === 'evict' && rotation.reissuingSince !== null
  return counts ? rotation.reissuingSince + stragglers.afterMs : null
}

function reasonOf(
  rotation: Rotation,
  node: NodeProgress & { readonly reachable: boolean },
  now: number,
): StragglerReason {
  if (!node.reachable) return 'offline'
  if (node.askedFor !== rotation.aim || node.askedAt === null) return 'waiting'
  return isUnderWay(rotation, node, now) ? 'asked' : 'silent'
}

const behindIn = (
  { rotation, roots }: FoundedAuthority,
  members: readonly RotationMember[] | RotationMembers,
  now: number,
): MembersBehind | null =>
  rotation !== null && asksNodes(rotation) ? membersOf(members).behind(rotation, aimOf(rotation, roots[0]), now) : null

/**
 * Counts the members that have not presented a certificate from the rotation's target root. Returns 0 unless a rotation
 * is asking nodes to renew.
 */
export const countBehind = (
  state: FoundedAuthority,
  members: readonly RotationMember[] | RotationMembers,
  now: number,
): number => behindIn(state, members, now)?.count ?? 0

/**
 * Returns the members that have not presented a certificate from the rotation's target root, each with the reason. The
 * list is empty unless a rotation is asking nodes to renew.
 */
export function stragglersOf(
  state: FoundedAuthority,
  members: readonly RotationMember[] | RotationMembers,
  now: number,
): readonly Straggler[] {
  const { rotation } = state
  const behind = behindIn(state, members, now)
  if (rotation === null || behind === null) return []
  const evictAt = evictionDeadline(rotation)
  return behind.list().map((node) => {
    const asked = node.askedFor === rotation.aim
    return {
      nodeId: node.nodeId,
      reason: reasonOf(rotation, node, now),
      presents: node.presents,
      askedAt: asked ? node.askedAt : null,
      asks: asked ? node.asks : 0,
      evictAt,
    }
  })
}

/**
 * Whether the number of members that have not renewed exceeds the percentage that the policy allows to evict. An
 * operator should then look for a common cause.
 */
export const areTooMany = (behind: number, members: number, { maxEvictPercent }: RotationPolicy): boolean =>
  behind * 100 > members * maxEvictPercent

/**
 * Whether the node is connected, but has not had time to answer a request. The managers may have been down until the
 * deadline.
 */
const hadNoTurn = ({ reason, asks }: Straggler): boolean => reason === 'waiting' || (reason === 'asked' && asks === 1)

/**
 * Returns the members that should be evicted now, because they have not renewed by the deadline of the rotation's
 * policy. A connected member is spared until it has had `retryMs` to answer a request. The list is empty before the
 * deadline, and while more members are overdue than the policy allows to evict.
 */
export function evictionsDue(
  state: FoundedAuthority,
  members: readonly RotationMember[] | RotationMembers,
  now: number,
): readonly string[] {
  // A function or `NaN` would count as a time after the deadline.
  toNumber('now', now)
  const { rotation } = state
  const deadline = rotation === null ? null : evictionDeadline(rotation)
  if (rotation === null || deadline === null || now < deadline) return []
  if (areTooMany(countBehind(state, members, now), membersOf(members).size, rotation.policy)) return []
  return stragglersOf(state, members, now)
    .filter((straggler) => !hadNoTurn(straggler))
    .map(({ nodeId }) => nodeId)
}
