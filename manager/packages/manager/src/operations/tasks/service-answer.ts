import type { ServiceAnswer, ServiceDetails } from '@leastwise/contract'
import { pickServiceSettings } from '../../services/service-versions.ts'
import { listServiceCopies, type ServiceRecord } from '../../state/parts/tasks/service-list.ts'
import { compareTasksByAge, findTask, hasTaskEnded } from '../../state/parts/tasks/task-list.ts'
import { listVolumeNodeIds } from '../../state/parts/tasks/volumes.ts'
import { findWording, formatWording, withWording } from '../../state/wording/wording.ts'
import type { OperationContext } from '../operation-context.ts'
import { toListedTask, toTaskDefinitionAnswer } from './task-answer.ts'

export function toServiceAnswer({ reconciler, store }: OperationContext, service: ServiceRecord): ServiceAnswer {
  const { name, current, createdAt, updatedAt } = service
  const { zone, nodeId, nodeLabels, references } = current.work
  const volumeNodeIds = listVolumeNodeIds(store.state().volumes, name)
  const { reason, ...status } = reconciler.describe(service)
  const answer = {
    name,
    ...pickServiceSettings(service),
    ...status,
    ...(reason === undefined ? {} : { reason: formatWording(reason) }),
    ...(zone === undefined ? {} : { zone }),
    ...(nodeId === undefined ? {} : { nodeId }),
    ...(nodeLabels === undefined ? {} : { nodeLabels: { ...nodeLabels } }),
    ...toTaskDefinitionAnswer(current.work),
    secrets: references.map(({ source, from, target }) => ({ name: from ?? source, target })),
    revision: current.number,
    ...(current.resolvedImage === undefined ? {} : { imageDigest: current.resolvedImage.digest }),
    ...(volumeNodeIds.length === 0 ? {} : { volumeNodeIds: [...volumeNodeIds] }),
    createdAt,
    updatedAt,
  }
  return withWording(answer, reason)
}

export function toServiceDetails(context: OperationContext, service: ServiceRecord): ServiceDetails {
  const tasks = listServiceCopies(service)
    .flatMap(({ taskId, endedTaskIds }) => [taskId ?? '', ...endedTaskIds])
    .flatMap((id) => findTask(context.store.state().tasks, id) ?? [])
  const answer = toServiceAnswer(context, service)
  const details = {
    ...answer,
    tasks: tasks.filter((task) => !hasTaskEnded(task)).map((task) => toListedTask(context, task)),
    endedTasks: tasks
      .filter(hasTaskEnded)
      .sort(compareTasksByAge)
      .map((task) => toListedTask(context, task)),
  }
  return withWording(details, findWording(answer))
}
