import type { ServiceCopy, ServiceStep } from '../planner/plan-types.ts'
import type { ClusterCommand, ClusterState } from '../state/cluster-state.ts'
import { findServiceCopy, type ServiceCopyRecord, type ServiceRecord } from '../state/parts/tasks/service-list.ts'
import { findTask, type TaskRecord } from '../state/parts/tasks/task-list.ts'
import { buildEndUpdateCommands, toStopUpdateCommand } from './service-versions.ts'

/**
 * The number of ended tasks that are kept for each service copy. Older tasks are removed, so that a copy that keeps
 * failing does not fill the task history.
 */
// Limit: ended tasks that are remembered for each copy of a service. Beyond it: the oldest is removed.
const MAX_ENDED_TASKS_PER_COPY = 3
const MAX_TASK_END_REASON_CHARS = 500

const TASK_ABANDONED_MESSAGE = 'unknown end: its node was away for too long, and stops the task when it is back'

/** Returns a message that describes how a task has ended. */
export const describeTaskEnd = (task: TaskRecord | null): string =>
  task === null || task.message === '' ? 'it has ended' : task.message.slice(0, MAX_TASK_END_REASON_CHARS)

const toReleaseSecretsCommand = (taskId: string): ClusterCommand => ({
  part: 'secrets',
  command: { type: 'release', taskId },
})

/**
 * Returns the commands that remove the given tasks. Tasks that no longer exist are skipped. Pass `now` if a task may be
 * active. The time is recorded because the task's JWTs and certificates stay valid after the removal.
 */
export const buildTaskRemovalCommands = (
  { tasks }: ClusterState,
  ids: readonly string[],
  now?: number,
): readonly ClusterCommand[] =>
  ids.flatMap((id): readonly ClusterCommand[] =>
    findTask(tasks, id) === null
      ? []
      : [
          { part: 'tasks', command: { type: 'remove', id, ...(now === undefined ? {} : { now }) } },
          toReleaseSecretsCommand(id),
        ],
  )

/** Returns the ids of all tasks of a copy: its current task, its ended tasks and its preparations. */
export const listTaskIdsOfCopy = ({
  taskId,
  endedTaskIds,
  preparations = [],
}: ServiceCopyRecord): readonly string[] => [
  ...(taskId === null ? [] : [taskId]),
  ...endedTaskIds,
  ...preparations.map((one) => one.taskId),
]

export const toSetCopyCommand = ({ name }: ServiceRecord, copy: ServiceCopyRecord): ClusterCommand => ({
  part: 'services',
  command: { type: 'copy-set', name, copy },
})

/** Returns the commands that store a service copy, either with its new task or without a task. */
export function buildStoreServiceCopyCommands(
  state: ClusterState,
  service: ServiceRecord,
  { state: _state, startedAt: _startedAt, hasData: _hasData, keepsRevision: _keeps, ...copy }: ServiceCopy,
  taskId: string | null,
): readonly ClusterCommand[] {
  const {
    taskId: lastId = null,
    endedTaskIds = [],
    preparations = [],
    preparedNodeId,
    isNewerThanBackup,
  } = findServiceCopy(service, copy.slot) ?? {}
  const ended = lastId === null ? endedTaskIds : [...endedTaskIds, lastId]
  const prepared = taskId === null && preparedNodeId !== undefined ? { preparedNodeId } : {}
  const newer = taskId === null && isNewerThanBackup !== undefined ? { isNewerThanBackup } : {}
  // The preparation of another revision goes on while the copy restarts with its own.
  const pending = preparations.filter(({ revision }) => revision !== copy.revision)
  const over = preparations.filter((one) => !pending.includes(one))
  const unneeded = [...ended.slice(0, -MAX_ENDED_TASKS_PER_COPY), ...over.map((one) => one.taskId)]
  return [
    ...buildTaskRemovalCommands(state, unneeded),
    toSetCopyCommand(service, {
      ...copy,
      ...prepared,
      ...newer,
      ...(pending.length === 0 ? {} : { preparations: pending }),
      taskId,
      endedTaskIds: ended.slice(-MAX_ENDED_TASKS_PER_COPY),
    }),
  ]
}

/**
 * Returns the commands for one step of a service's plan. A step that starts a copy gets no commands here, because it
 * may need values from a secret source.
 */
export function buildServiceStepCommands(
  state: ClusterState,
  service: ServiceRecord,
  step: ServiceStep,
  now: number,
): readonly ClusterCommand[] {
  const { name } = service
  if (step.type === 'end-update') return buildEndUpdateCommands(service)
  const { copy } = step
  const record = findServiceCopy(service, copy.slot)
  const id = record?.taskId ?? ''
  switch (step.type) {
    case 'start':
      return []
    case 'stop':
      return [{ part: 'tasks', command: { type: 'stop', id } }]
    case 'wait':
      return buildStoreServiceCopyCommands(state, service, copy, null)
    case 'stop-update':
      return [
        toStopUpdateCommand(service, describeTaskEnd(findTask(state.tasks, id))),
        ...buildStoreServiceCopyCommands(state, service, copy, null),
      ]
    case 'abandon': {
      const end = { state: 'orphaned', exitCode: null, message: TASK_ABANDONED_MESSAGE } as const
      return [
        ...buildStoreServiceCopyCommands(state, service, copy, null),
        { part: 'tasks', command: { type: 'report', id, nodeId: copy.nodeId, ...end, now } },
        toReleaseSecretsCommand(id),
      ]
    }
    case 'forget':
      return [
        ...buildTaskRemovalCommands(state, record === null ? [] : listTaskIdsOfCopy(record)),
        { part: 'services', command: { type: 'copy-removed', name, slot: copy.slot } },
      ]
  }
}
