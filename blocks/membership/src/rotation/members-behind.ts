import { wrongArgument } from '@leastwise/base'
import { hasCome, isUnderWay, lastAsked, progressOf } from './progress.ts'
import type { NodeProgress, Rotation } from './rotation-state.ts'

/** A member that has not yet presented a certificate from the target root of a rotation. */
export type MemberBehind = NodeProgress & { readonly reachable: boolean }

/**
 * The members that have not yet presented a certificate from the target root of a rotation. Use the object at once,
 * because it is valid only until the state changes.
 */
export interface MembersBehind {
  readonly count: number
  /**
   * The number of these members that were recently asked to renew and may still answer, whether or not they are
   * reachable.
   */
  readonly underWay: number
  /**
   * Returns up to `most` members to ask next. They are reachable, and were not asked recently. Members that were never
   * asked come first, followed by those that were asked longest ago.
   */
  readonly next: (most: number) => readonly string[]
  /** Returns all these members, in the order of the member list. */
  readonly list: () => readonly MemberBehind[]
}

/** The members of a cluster, in a form from which a root rotation can query those that have not renewed yet. */
export interface RotationMembers {
  /** The number of members. */
  readonly size: number
  readonly behind: (rotation: Rotation, aim: string, now: number) => MembersBehind
}

/** Converts a list of members to {@link RotationMembers}. A value that already has that form is returned unchanged. */
export function membersOf(given: readonly RotationMember[] | RotationMembers): RotationMembers {
  checkMembers(given)
  return 'behind' in given ? given : memberList(given)
}

/** The error of the operator `in` would quote a text. */
export function checkMembers(given: unknown): void {
  if (typeof given === 'string') throw wrongArgument('members', 'an array, or a result of roster.of', given)
}

/** Creates {@link RotationMembers} from a list. Each query reads the whole list. */
export const memberList = (members: readonly RotationMember[]): RotationMembers => ({
  size: members.length,
  behind: (rotation, aim, now) => {
    const behind: MemberBehind[] = []
    for (const { nodeId, reachable } of members) {
      const node = progressOf(rotation, nodeId)
      if (!hasCome(rotation, aim, node)) behind.push({ ...node, reachable })
    }
    return {
      count: behind.length,
      underWay: behind.filter((node) => isUnderWay(rotation, node, now)).length,
      next: (most) =>
        behind
          .filter((node) => node.reachable && !isUnderWay(rotation, node, now))
          .sort((a, b) => inTurn(lastAsked(rotation, a), lastAsked(rotation, b)))
          .slice(0, most)
          .map(({ nodeId }) => nodeId),
      list: () => behind,
    }
  },
})

/**
 * Compares two times at which nodes were asked. It does not subtract them, because two nodes that were never asked both
 * have `-Infinity`.
 */
export const inTurn = (a: number, b: number): number => (a < b ? -1 : a > b ? 1 : 0)

/** The fields of a cluster member that a root rotation needs. */
export interface RotationMember {
  readonly nodeId: string
  /**
   * Whether the node has a session now. A node without one is not asked, and learns of the rotation when it reconnects.
   */
  readonly reachable: boolean
}
