import { FUNCTION, readPureOptions } from '@leastwise/base'
import { changedKeys, emptyShardedMap, lookUp, type ShardedMap } from '@leastwise/membership/collections/sharded-map.ts'
import type { Membership } from '@leastwise/membership/membership/membership-state.ts'
import type { NodeRecord } from '@leastwise/membership/membership/node-record.ts'
import { inTurn, type MembersBehind, type RotationMembers } from '@leastwise/membership/rotation/members-behind.ts'
import { hasCome, lastAsked, mayAnswer, progressOf } from '@leastwise/membership/rotation/progress.ts'
import type { NodeProgress, Rotation } from '@leastwise/membership/rotation/rotation-state.ts'
import { createSortedSet } from './sorted-set.ts'

/** Options of {@link createRotationRoster}. */
export interface RosterOptions {
  /** Returns whether the node has a session now. The result is not cached, so it may change at any time. */
  readonly isReachable: (nodeId: string) => boolean
}

/**
 * An index of the members that have not renewed yet in a root rotation. It reads only the members that have changed
 * since the last query, so a step of the rotation does not scan all members.
 *
 * It is only a cache: a new roster gives the same answers after a restart, and any state can be queried, including an
 * earlier one. Only the first query after a change of the target root reads all members.
 */
export interface RotationRoster {
  /**
   * Returns the members of this state for `next-batch`, `finish-rotation`, {@link stragglersOf}, {@link evictionsDue}
   * and {@link countBehind}.
   */
  readonly of: (membership: Membership) => RotationMembers
}

/** A node's place in the order in which nodes are asked to renew. */
interface Turn {
  readonly nodeId: string
  readonly asked: number
  readonly admittedAt: number
}

/** Sorts the oldest member first, as in the list of members. */
const byAge = (a: Turn, b: Turn): number =>
  a.admittedAt - b.admittedAt || (a.nodeId < b.nodeId ? -1 : a.nodeId > b.nodeId ? 1 : 0)

/** Creates a {@link RotationRoster} for one cluster. It is kept only in memory. */
export function createRotationRoster(options: RosterOptions): RotationRoster {
  const { isReachable } = readPureOptions('createRotationRoster', options, { isReachable: FUNCTION })
  const turns = new Map<string, Turn>()
  const order = createSortedSet<Turn>((a, b) => inTurn(a.asked, b.asked) || byAge(a, b))
  // The target, the members and the progress from which `turns` and `order` were built.
  let goal = ''
  let nodes: ShardedMap<NodeRecord> = emptyShardedMap()
  let progress: ShardedMap<NodeProgress> = emptyShardedMap()

  const place = (nodeId: string, rotation: Rotation, aim: string): void => {
    const member = lookUp(nodes, nodeId)
    const node = progressOf(rotation, nodeId)
    const known = turns.get(nodeId)
    const turn =
      member === null || hasCome(rotation, aim, node)
        ? undefined
        : { nodeId, asked: lastAsked(rotation, node), admittedAt: member.admittedAt }
    if (known?.asked === turn?.asked && known?.admittedAt === turn?.admittedAt) return
    if (known !== undefined) order.remove(known)
    turns.delete(nodeId)
    if (turn === undefined) return
    turns.set(nodeId, turn)
    order.add(turn)
  }

  const follow = (membership: Membership, rotation: Rotation, aim: string): void => {
    const wanted = `${rotation.aim} ${aim}`
    if (wanted !== goal) {
      turns.clear()
      order.clear()
      nodes = emptyShardedMap()
      progress = emptyShardedMap()
    }
    const before = { nodes, progress }
    goal = wanted
    nodes = membership.nodes
    progress = rotation.progress
    for (const nodeId of changedKeys(before.nodes, nodes)) place(nodeId, rotation, aim)
    for (const nodeId of changedKeys(before.progress, progress)) place(nodeId, rotation, aim)
  }

  const behind = (rotation: Rotation, now: number): MembersBehind => ({
    count: order.size(),
    underWay: order.countLast(({ asked }) => mayAnswer(rotation, asked, now)),
    next: (most) => {
      const next: string[] = []
      if (most === 0) return next
      for (const { nodeId, asked } of order.values()) {
        // This node may still answer. All following nodes were asked no earlier, so they may still answer too.
        if (mayAnswer(rotation, asked, now)) break
        if (isReachable(nodeId)) next.push(nodeId)
        if (next.length === most) break
      }
      return next
    },
    list: () =>
      [...order.values()]
        .sort(byAge)
        .map(({ nodeId }) => ({ ...progressOf(rotation, nodeId), reachable: isReachable(nodeId) })),
  })

  return {
    of: (membership) => ({
      size: membership.nodes.size,
      behind: (rotation, aim, now) => {
        follow(membership, rotation, aim)
        return behind(rotation, now)
      },
    }),
  }
}
