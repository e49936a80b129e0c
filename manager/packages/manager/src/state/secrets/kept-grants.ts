import { createHash } from 'node:crypto'
import { lookUpEntry, valuesOfMap } from '@leastwise/base'
import type { ClusterCommand, ClusterState } from '../cluster-state.ts'
import { type JoinRuleNode, joinRuleNodeOf } from '../parts/identity/join-rules.ts'
import { indexEntriesOf, type KeptGrants } from '../parts/secrets/grant-book.ts'

// Limit: time for which a removed node's grants are kept for its successor. Beyond it: the successor gets none.
const KEPT_GRANTS_MS = 604_800_000
// Limit: removed nodes whose grants are kept. Beyond it: the successor of a further node gets none.
const MAX_KEPT_GRANTS = 10_000

/** The rule's time is part of the hash, so a rule that was removed and created again passes on no grant. */
function ownerOf({ joinRules }: ClusterState, { rule, subject, secretHash }: JoinRuleNode): string | null {
  const createdAt = lookUpEntry(joinRules.rules, rule)?.createdAt
  if (secretHash === undefined || createdAt === undefined) return null
  return createHash('sha256')
    .update(JSON.stringify([rule, createdAt, subject, secretHash]))
    .digest('base64url')
}

/** Returns the grants of a member that its successor would get; null if there is none. */
function grantsToKeep(state: ClusterState, nodeId: string, now: number): KeptGrants | null {
  const node = joinRuleNodeOf(state.joinRules, nodeId)
  const secretIds = [...valuesOfMap(indexEntriesOf(state.grants.grantsByNode, nodeId))].map(({ secretId }) => secretId)
  const owner = node === null || secretIds.length === 0 ? null : ownerOf(state, node)
  return owner === null ? null : { nodeId, owner, secretIds, until: now + KEPT_GRANTS_MS }
}

const toCommand = (kept: KeptGrants): ClusterCommand => ({ part: 'grants', command: { type: 'grants-kept', kept } })

/** Returns the command that keeps the grants of a node that the managers remove by themselves. */
export function buildKeepGrantsCommands(state: ClusterState, nodeId: string, now: number): readonly ClusterCommand[] {
  const kept = grantsToKeep(state, nodeId, now)
  return kept === null || state.grants.kept.size >= MAX_KEPT_GRANTS ? [] : [toCommand(kept)]
}

/** Returns the commands that drop the kept grants for which `isDropped` is true. */
export const buildDropKeptGrantsCommands = (
  state: ClusterState,
  isDropped: (secretId: string, kept: KeptGrants) => boolean,
): readonly ClusterCommand[] =>
  [...valuesOfMap(state.grants.kept)].flatMap((kept) => {
    const secretIds = kept.secretIds.filter((secretId) => !isDropped(secretId, kept))
    return secretIds.length === kept.secretIds.length ? [] : [toCommand({ ...kept, secretIds })]
  })

/** The node that a worker claims to have been. */
interface FormerNode {
  readonly nodeId: string
  /** Whether the same commit removes the node. */
  readonly isReplaced: boolean
}

/**
 * Returns the secrets that a new node gets from the former node of its worker, and the commands that drop the kept
 * record. These commands follow the removal of the former node.
 */
export function planGrantsOfSuccessor(
  state: ClusterState,
  successor: JoinRuleNode,
  { nodeId, isReplaced }: FormerNode,
  now: number,
): { readonly secretIds: readonly string[]; readonly commands: readonly ClusterCommand[] } {
  const kept = isReplaced ? grantsToKeep(state, nodeId, now) : lookUpEntry(state.grants.kept, nodeId)
  if (kept === null || kept.owner !== ownerOf(state, successor) || kept.until <= now)
    return { secretIds: [], commands: [] }
  return { secretIds: kept.secretIds, commands: [toCommand({ ...kept, secretIds: [] })] }
}

/** Returns the commands that drop the expired grants. */
export const buildExpireKeptGrantsCommands = (state: ClusterState, now: number): readonly ClusterCommand[] =>
  buildDropKeptGrantsCommands(state, (_, { until }) => until <= now)
