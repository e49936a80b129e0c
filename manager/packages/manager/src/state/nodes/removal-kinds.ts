import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { listTokens } from '@leastwise/tokens/registry/state.ts'
import type { ClusterCommand, ClusterState } from '../cluster-state.ts'
import type { ClusterMembershipCommand } from '../parts/identity/membership-command.ts'

// The reason of a node's entry in the eviction list decides what its removal does after a restore:
//
// - `cessation-of-operation`: nodes do not report it. Temporary nodes come and go too often.
// - `privilege-withdrawn`: nodes report it. If the log lacks the node, the older tokens for one use end.
// - `affiliation-changed`: nodes report it, and it spares the tokens.

/** The log stores these texts, so they must not change. */
export const REMOVAL_REASONS = {
  byOperator: 'removed by the operator',
  left: 'left the cluster',
  learnt: 'removed after the backup, as nodes have reported',
} as const

export const TOKEN_SPARING_REASON = 'affiliation-changed'

/** Makes the eviction among these commands spare the tokens, also when it is reported after another restore. */
export const withSparedTokens = (commands: readonly ClusterCommand[]): readonly ClusterCommand[] =>
  commands.map((one) =>
    one.part === 'membership' && one.command.type === 'evict'
      ? { ...one, command: { ...one.command, sparesTokens: true } }
      : one,
  )

/** Whether nodes have to report this removal, although it is no sign that a token for one use was stolen. */
export function sparesTokens(
  { membership, tokens }: Pick<ClusterState, 'membership' | 'tokens'>,
  command: ClusterMembershipCommand,
): boolean {
  if (command.type !== 'evict') return false
  if (command.sparesTokens === true) return true
  const node = nodeOf(membership, command.nodeId)
  if (node?.removeAfterMs !== undefined) return command.reason === REMOVAL_REASONS.byOperator
  // A thief must not escape by leaving, so a token that the log has forgotten counts as one for one use.
  return (
    command.reason === REMOVAL_REASONS.left &&
    listTokens(tokens, command.now).some(({ id, maxUses }) => id === node?.tokenId && maxUses !== 1)
  )
}
