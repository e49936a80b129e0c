import type { NodeRecord } from '@leastwise/identity'
import type { NodeAnswer } from '../../contract/answers/nodes.ts'
import { hasDuplicatedIdentity } from '../nodes/two-holders.ts'
import type { OperationContext } from './operation-context.ts'

type NodeAnswerContext = Pick<OperationContext, 'nodeId' | 'presence' | 'store'>

export function nodeStateOf({ nodeId: self, presence, store }: NodeAnswerContext, nodeId: string): NodeAnswer['state'] {
  if (hasDuplicatedIdentity(store.state(), nodeId)) return 'duplicated'
  return nodeId === self ? 'ready' : (presence.get(nodeId) ?? 'unknown')
}

/** Converts a node's record to its description for operators. */
export function toNodeAnswer(context: NodeAnswerContext, node: NodeRecord): NodeAnswer {
  const { nodeId, role, status, serial, notAfter, admittedAt, zone, tokenId, removeAfterMs } = node
  return {
    id: nodeId,
    role,
    state: nodeStateOf(context, nodeId),
    certificate: status,
    serial: serial ?? '-',
    notAfter,
    admittedAt,
    thisManager: nodeId === context.nodeId,
    ...(zone === undefined ? {} : { zone }),
    ...(tokenId === undefined ? {} : { tokenId }),
    ...(removeAfterMs === undefined ? {} : { removeAfterMs }),
    ...context.presence.seen(nodeId),
  }
}
