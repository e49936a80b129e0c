import { valuesOfMap } from '@leastwise/base'
import { type NodeAnswer, type OverviewAnswer } from '@leastwise/contract'
import { listNodes } from '@leastwise/membership/membership/membership-state.ts'
import type { NodeRecord } from '@leastwise/membership/membership/node-record.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import { TASK_STATES } from '../../state/parts/tasks/task-list.ts'
import { buildRootRotationStatus } from '../keys/root-operations.ts'
import { nodeStateOf, toNodeAnswer } from '../nodes/node-answer.ts'
import type { OperationContext } from '../operation-context.ts'
import { listLiveWarnings, listStateWarnings } from './warnings.ts'

/** The current overview, with warnings if the log is unreachable or certificates cannot be signed. */
export async function buildOverviewWithLiveWarnings(context: OperationContext): Promise<OverviewAnswer> {
  const live = listLiveWarnings(context, (await context.conditions.checkLog()) ? [] : context.conditions.list())
  const overview = buildOverview(context)
  return { ...overview, warnings: [...live, ...overview.warnings] }
}

function countTasks({ tasks }: ClusterState): NonNullable<OverviewAnswer['tasks']> {
  const counts = new Map(TASK_STATES.map((state) => [state, 0]))
  for (const { state } of valuesOfMap(tasks.byId)) counts.set(state, (counts.get(state) ?? 0) + 1)
  return [...counts].flatMap(([state, count]) => (count === 0 ? [] : [{ state, count }]))
}

const describeManager = (context: OperationContext, node: NodeRecord): OverviewAnswer['managers'][number] => ({
  ...toNodeAnswer(context, node),
  address: context.store.state().managers.get(node.nodeId)?.address ?? null,
})

/** An overview of the whole cluster, according to this manager's state. */
export function buildOverview(context: OperationContext): OverviewAnswer {
  const state = context.store.state()
  const now = context.now()
  const nodes = listNodes(state.membership)
  const workers = new Map<string, { zone: string | null; state: NodeAnswer['state']; count: number }>()
  for (const { nodeId, role, zone = null } of nodes) {
    if (role !== 'worker') continue
    const nodeState = nodeStateOf(context, nodeId)
    // Workers without a zone sort last.
    const key = `${zone ?? '~'} ${nodeState}`
    const group = workers.get(key)
    if (group === undefined) workers.set(key, { zone, state: nodeState, count: 1 })
    else group.count += 1
  }
  const rotation = buildRootRotationStatus(context)
  return {
    at: now,
    warnings: listStateWarnings(context, nodes, now),
    rotation: rotation.phase === 'idle' ? null : rotation,
    managers: nodes.filter(({ role }) => role === 'manager').map((node) => describeManager(context, node)),
    ...(context.engine.replicas === undefined ? {} : { replicas: context.engine.replicas.list() }),
    tasks: countTasks(state),
    workers: [...workers].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, group]) => group),
  }
}
