import type { Receipt } from '@leastwise/contract'
import { inspectSecret } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { ClusterCommand, ClusterState } from '../cluster-state.ts'
import type { NodeReaderRecord } from '../parts/secrets/grant-book.ts'
import { listNodeReaderRecords, listValidVersionsPossiblySent } from '../parts/secrets/secret-exposure.ts'

/**
 * The maximum number of starts of one node that get receipts for the same version of a secret. The number of stored
 * receipts is limited, so a node that keeps restarting would otherwise displace all other receipts.
 */
// Limit: starts of a node with receipts for the same version of a granted secret. Beyond it: later starts get none.
const MAX_NODE_STARTS_WITH_RECEIPTS = 10

/**
 * Returns the command that records a receipt for a node that reads a secret without a task. Returns no command if the
 * node has exceeded the limit on recorded starts.
 */
export function buildNodeReceiptCommands(
  { secrets }: ClusterState,
  { secretId, nodeId, first, starts }: NodeReaderRecord,
  { at, state, version, nodeAt }: Pick<Receipt, 'at' | 'nodeAt' | 'state' | 'version'>,
): readonly ClusterCommand[] {
  if (starts > MAX_NODE_STARTS_WITH_RECEIPTS && version <= first) return []
  const secret = inspectSecret(secrets, secretId)?.name ?? ''
  const receipt = { at, state, secretId, secret, version, nodeId, ...(nodeAt === undefined ? {} : { nodeAt }) }
  return [{ part: 'receipts', command: { type: 'note', receipt } }]
}

/**
 * Returns the commands that remove a node's grants, and the records of the secrets that the node has read. The commands
 * also add receipts for the versions that were sent to the node and not reported.
 */
export const buildRemoveGranteeCommands = (
  state: ClusterState,
  nodeId: string,
  at: number,
): readonly ClusterCommand[] => [
  ...listNodeReaderRecords(state, nodeId).flatMap((reader) =>
    listValidVersionsPossiblySent(state, reader)
      .filter((version) => version > Math.max(reader.first, reader.holding.last))
      .flatMap((version) => buildNodeReceiptCommands(state, reader, { at, state: 'granted', version })),
  ),
  { part: 'grants', command: { type: 'grantee-forgotten', nodeId } },
]
