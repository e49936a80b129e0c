import type { ListedTask, TaskAnswer, TaskWithNodeState } from '@leastwise/contract'
import type { TaskDefinition } from '../../state/parts/tasks/decide-tasks.ts'
import { countActiveTasksOnNode, hasTaskEnded, type TaskRecord } from '../../state/parts/tasks/task-list.ts'
import { nodeStateOf } from '../nodes/node-answer.ts'
import type { OperationContext } from '../operation-context.ts'

/** Describes what a task runs. The contents of templates and environment variables are left out. */
export const toTaskDefinitionAnswer = (work: TaskDefinition): Pick<TaskAnswer, keyof TaskDefinition> => ({
  command: work.command,
  ...(work.handler === undefined ? {} : { handler: work.handler }),
  ...(work.image === undefined ? {} : { image: work.image }),
  ...(work.identity === undefined ? {} : { identity: structuredClone(work.identity) }),
  ...(work.timeoutMs === undefined ? {} : { timeoutMs: work.timeoutMs }),
  ...(work.secretSignal === undefined ? {} : { secretSignal: work.secretSignal }),
  ...(work.stopGraceMs === undefined ? {} : { stopGraceMs: work.stopGraceMs }),
  ...(work.spec === undefined ? {} : { spec: JSON.parse(work.spec) as unknown }),
  ...(work.templates === undefined ? {} : { templates: Object.keys(work.templates) }),
  ...(work.env === undefined ? {} : { env: Object.keys(work.env) }),
})

export const toTaskAnswer = (task: TaskRecord): TaskAnswer => ({
  id: task.id,
  nodeId: task.nodeId,
  ...toTaskDefinitionAnswer(task),
  secrets: task.secrets.map(({ name, target }) => ({ name, target })),
  state: task.state,
  exitCode: task.exitCode,
  message: task.message,
  createdAt: task.createdAt,
  ...(task.key === undefined ? {} : { key: task.key.name }),
  ...(task.service === undefined ? {} : { service: task.service }),
})

/** Returns the status message of a task that waits for free capacity on its node; null for any other task. */
function describeWaitForNodeCapacity({ presence, store }: OperationContext, task: TaskRecord): string | null {
  if (hasTaskEnded(task) || task.state === 'starting' || task.state === 'running' || task.message !== '') return null
  const limit = presence.abilitiesOf(task.nodeId)?.maxTasks ?? Infinity
  const isFull = countActiveTasksOnNode(store.state().tasks, task.nodeId) > limit
  return isFull ? `waits for its turn, because its node is at its limit of tasks (${limit})` : null
}

export function toTaskWithNodeState(context: OperationContext, task: TaskRecord): TaskWithNodeState {
  const nodeState = nodeStateOf(context, task.nodeId)
  // A node that is not ready counts as away only if this manager has current reports from the other managers. Otherwise
  // the node may be connected to another manager. A duplicated or suspended node always counts as away.
  const isAway =
    nodeState !== 'ready' && (['duplicated', 'suspended'].includes(nodeState) || context.presence.isCurrent())
  const message = (isAway ? null : describeWaitForNodeCapacity(context, task)) ?? task.message
  return { ...toTaskAnswer(task), message, ...(isAway && !hasTaskEnded(task) ? { nodeState } : {}) }
}

export function toListedTask(context: OperationContext, task: TaskRecord): ListedTask {
  const { host } = context.presence.seen(task.nodeId)
  return { ...toTaskWithNodeState(context, task), ...(host === null ? {} : { host }) }
}
