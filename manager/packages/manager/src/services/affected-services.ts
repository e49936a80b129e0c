import { diffMaps, valuesOfMap } from '@leastwise/base'
import { changedNodes, nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { inspectSecret } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { ManagerComponents } from '../ports/components.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import { listServicesUsingSecret } from '../state/parts/tasks/service-list.ts'
import { findTask, hasTaskEnded, type TaskRecord, tasksOnNode } from '../state/parts/tasks/task-list.ts'
import { changedSecrets } from '../state/secrets/secret-queries.ts'
import type { NodeConnectionTimes } from './connection-times.ts'
import { listMemberIds } from './service-nodes.ts'

/**
 * The effect of a change in the log on services. The cost of computing the effect does not depend on the number of
 * services.
 */
interface ChangesAffectingServices {
  /** The services whose definition, copies, volumes or tasks have changed. */
  readonly changed: readonly string[]
  /** The services with a secret that has a new value. */
  readonly withNewValues: readonly string[]
  /** The nodes that have joined or left, or whose role, labels or drain state have changed. */
  readonly nodeIds: readonly string[]
  /** The nodes on which a task has ended. */
  readonly freedNodeIds: readonly string[]
}

const serviceNamesOfTask = (task: TaskRecord | null): readonly string[] =>
  task?.slot === undefined || task.service === undefined ? [] : [task.service]

const isActive = (task: TaskRecord | null): task is TaskRecord => task !== null && !hasTaskEnded(task)

/** Returns the services that have an active task on a node. */
const listServicesActiveOnNode = ({ tasks }: ClusterState, nodeId: string): readonly string[] =>
  [...valuesOfMap(tasksOnNode(tasks, nodeId))].filter(isActive).flatMap(serviceNamesOfTask)

function findServicesAffectedBySecret(state: ClusterState, secretId: string): readonly string[] {
  const named = listServicesUsingSecret(state.services, secretId)
  if (named.length > 0) return named
  // The services are found through the secret's tasks, because a value from a source is stored as a secret of a single
  // task.
  const users = inspectSecret(state.secrets, secretId)?.users ?? []
  return users.flatMap(({ taskId }) => serviceNamesOfTask(findTask(state.tasks, taskId)))
}

function findChangesAffectingServices(before: ClusterState, after: ClusterState): ChangesAffectingServices {
  const tasks = diffMaps(before.tasks.byId, after.tasks.byId)
  const members = [...changedNodes(before.membership, after.membership)].filter((id) => {
    const [old, now] = [nodeOf(before.membership, id), nodeOf(after.membership, id)]
    return old?.role !== now?.role || old?.availability !== now?.availability
  })
  return {
    changed: [
      ...diffMaps(before.services.byName, after.services.byName).map(({ key }) => key),
      ...diffMaps(before.volumes, after.volumes).map(({ key }) => key),
      ...tasks.flatMap((task) => serviceNamesOfTask(task.before ?? task.after)),
    ],
    withNewValues: changedSecrets(before.secrets, after.secrets).flatMap((id) =>
      findServicesAffectedBySecret(after, id),
    ),
    nodeIds: [
      ...members,
      ...[...diffMaps(before.drains, after.drains), ...diffMaps(before.labels.nodes, after.labels.nodes)].map(
        ({ key }) => key,
      ),
    ],
    freedNodeIds: tasks.flatMap((task) => (isActive(task.before) && !isActive(task.after) ? task.before.nodeId : [])),
  }
}

interface ServiceChangeListener {
  readonly times: NodeConnectionTimes
  /** Returns the services that need an additional node in a zone. The empty string means any zone. */
  readonly lacking: (zone: string) => readonly string[]
  readonly touch: (name: string, hasNewValues?: boolean) => void
}

/**
 * Calls `touch` for each service that is affected by a change in the log, or by a change of a node's connection state.
 */
export function followServiceChanges(
  { store, presence }: Pick<ManagerComponents, 'presence' | 'store'>,
  { times, lacking, touch }: ServiceChangeListener,
): void {
  const touchAll = (): void => {
    for (const { name } of valuesOfMap(store.state().services.byName)) touch(name)
  }
  const touchLacking = (nodeId: string): void => {
    const zone = nodeOf(store.state().membership, nodeId)?.zone
    for (const name of [...lacking(''), ...(zone === undefined ? [] : lacking(zone))]) touch(name)
  }
  const touchNode = (nodeId: string): void => {
    if (store.state().services.byName.size === 0) return
    for (const name of listServicesActiveOnNode(store.state(), nodeId)) touch(name)
    touchLacking(nodeId)
  }
  store.onChange(({ before, after }) => {
    if (before.services.byName.size + after.services.byName.size === 0) return
    const { changed, withNewValues, nodeIds, freedNodeIds } = findChangesAffectingServices(before, after)
    for (const name of changed) touch(name)
    for (const name of withNewValues) touch(name, true)
    nodeIds.forEach(touchNode)
    for (const id of new Set(freedNodeIds)) if ((presence.abilitiesOf(id)?.maxTasks ?? null) !== null) touchLacking(id)
  })
  presence.onChange((nodeId) => {
    if (nodeId === null) {
      times.reset()
      touchAll()
      return
    }
    if (nodeOf(store.state().membership, nodeId) === null) times.forget(nodeId)
    else times.note(nodeId)
    touchNode(nodeId)
  })
  for (const id of listMemberIds(store.state())) times.note(id)
  times.reset()
  touchAll()
}
