import type { NodeAnswer, NodeDetails } from '@leastwise/contract'
import { VERSION } from '@leastwise/contract/version'
import type { NodeRecord } from '@leastwise/membership/membership/node-record.ts'
import { approvalReasonOf } from '../../nodes/approval-reason.ts'
import { isDrained } from '../../state/parts/drains.ts'
import { joinRuleNodeOf } from '../../state/parts/identity/join-rules.ts'
import { labelsFieldOf } from '../../state/parts/labels.ts'
import { countActiveTasksOnNode } from '../../state/parts/tasks/task-list.ts'
import type { OperationContext, SharedContext } from '../operation-context.ts'

type NodeAnswerContext = Pick<SharedContext, 'nodeId' | 'presence' | 'store'>

export function nodeStateOf({ nodeId: self, presence, store }: NodeAnswerContext, nodeId: string): NodeAnswer['state'] {
  const reason = approvalReasonOf(store.state(), nodeId)
  if (reason === 'duplicated' || reason === 'suspended') return reason
  return nodeId === self ? 'ready' : (presence.get(nodeId) ?? 'unknown')
}

function runsOf({ presence }: NodeAnswerContext, { nodeId, role }: NodeRecord): NodeAnswer['runs'] {
  const abilities = presence.abilitiesOf(nodeId)
  if (abilities === null || role !== 'worker') return undefined
  const { programs, containers, handlers, maxTasks } = abilities
  const runs = { programs, containers, handlers: [...(handlers ?? [])] }
  return maxTasks === null ? runs : { ...runs, maxTasks }
}

function versionOf({ engine, nodeId: self, presence }: OperationContext, { nodeId, role }: NodeRecord): string | null {
  if (nodeId === self) return engine.replicas === undefined ? VERSION : (engine.replicas.list()[0]?.version ?? null)
  return role === 'manager' ? presence.versionOf(nodeId) : (presence.abilitiesOf(nodeId)?.version ?? null)
}

/**
 * Converts a node's record to its description for operators. A list calls this for each node, and assignments are
 * several times faster than spreads.
 */
export function toNodeAnswer(context: OperationContext, node: NodeRecord): NodeAnswer {
  const { nodeId, role, status, serial, notAfter, admittedAt, zone, tokenId, removeAfterMs } = node
  const state = context.store.state()
  const { host, heardAt } = context.presence.seen(nodeId)
  const answer: { -readonly [Name in keyof NodeAnswer]: NodeAnswer[Name] } = {
    id: nodeId,
    role,
    state: nodeStateOf(context, nodeId),
    certificate: status,
    serial: serial ?? '-',
    notAfter,
    admittedAt,
    thisManager: nodeId === context.nodeId,
    host,
    heardAt,
  }
  const { labels } = labelsFieldOf(state.labels, 'nodes', nodeId)
  const joined = joinRuleNodeOf(state.joinRules, nodeId)
  const runs = runsOf(context, node)
  const version = versionOf(context, node)
  if (version !== null) answer.version = version
  if (zone !== undefined) answer.zone = zone
  if (labels !== undefined) answer.labels = labels
  if (tokenId !== undefined) answer.tokenId = tokenId
  if (joined !== null) answer.joinRule = { name: joined.rule, subject: joined.subject }
  if (removeAfterMs !== undefined) answer.removeAfterMs = removeAfterMs
  if (isDrained(state.drains, nodeId)) answer.drained = true
  if (runs !== undefined) answer.runs = runs
  return answer
}

export function toNodeDetails(context: OperationContext, node: NodeRecord): NodeDetails {
  const activeTasks = countActiveTasksOnNode(context.store.state().tasks, node.nodeId)
  const { certificate } = node
  return {
    ...toNodeAnswer(context, node),
    activeTasks,
    ...(certificate === null ? {} : { certificatePem: certificate }),
  }
}
