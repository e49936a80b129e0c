// A decision on secrets may need to know whether a node is still a member, and its zone. Only the CA knows that.
// Decisions are synchronous, so the nodes are read first.

import type { SecretsCa } from './secrets-types.ts'

/**
 * Returns null for a node that the CA does not have. A decision may release the tasks of such a node.
 *
 * Returns undefined if the CA was not asked, because the node got its task after the read. That task keeps its grant.
 */
export type FindNode = (nodeId: string) => { readonly zone?: string | undefined } | null | undefined

/** Asks the CA for the nodes of these tasks, so that a decision can look them up without waiting. */
export async function readNodes(ca: SecretsCa, tasks: readonly { readonly nodeId: string }[]): Promise<FindNode> {
  const nodeIds = [...new Set(tasks.map(({ nodeId }) => nodeId))]
  const entries = await Promise.all(nodeIds.map(async (nodeId) => [nodeId, await ca.node(nodeId)] as const))
  const nodesById = new Map(entries)
  return (nodeId) => nodesById.get(nodeId)
}
