import { valuesOfMap } from '@leastwise/base'
import type { Condition } from '@leastwise/contract'
import type { ServicePlan, ServiceStep } from '../planner/plan-types.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import {
  findService,
  findServiceCopy,
  type ServiceCopyRecord,
  type ServiceRecord,
} from '../state/parts/tasks/service-list.ts'
import { findTask, hasTaskEnded, type TaskRecord } from '../state/parts/tasks/task-list.ts'
import { lastRestoreTimeOf } from '../state/restores/last-restore.ts'
import { formatWording, mention, say, verbatim, type Wording, withWording } from '../state/wording/wording.ts'

/**
 * The handler in the record of a copy whose definition a restore has lost. The record only keeps the copy running. No
 * node starts it, because it is `running` from the beginning.
 */
export const NEWER_COPY_HANDLER = 'leastwise/newer-than-the-backup'

const listNewerCopiesOf = ({ copies }: ServiceRecord): readonly ServiceCopyRecord[] =>
  [...valuesOfMap(copies)].filter(({ isNewerThanBackup }) => isNewerThanBackup === true).sort((a, b) => a.slot - b.slot)

export const hasNewerCopy = (service: ServiceRecord): boolean => listNewerCopiesOf(service).length > 0

/** Returns the tasks of the newer copies that have no slot in a service. A task that has ended is included. */
function listTasksWithoutSlot(state: ClusterState): readonly TaskRecord[] {
  const hasSlot = ({ id, service: name = '', slot = 0 }: TaskRecord): boolean => {
    const service = findService(state.services, name)
    const copy = service && findServiceCopy(service, slot)
    return copy !== null && (copy.taskId === id || copy.endedTaskIds.includes(id))
  }
  return (lastRestoreTimeOf(state) === 0 ? [] : [...valuesOfMap(state.tasks.byId)]).filter(
    (task) => task.handler === NEWER_COPY_HANDLER && task.slot !== undefined && !hasSlot(task),
  )
}

/** Returns the ids of the newer copies of a service that have no slot in it. */
export const listNewerCopiesWithoutSlot = (state: ClusterState, name: string): readonly string[] =>
  listTasksWithoutSlot(state).flatMap(({ id, service }) => (service === name ? id : []))

function isStepToOlderVersion(service: ServiceRecord, step: ServiceStep): boolean {
  if (step.type !== 'start' && step.type !== 'stop') return false
  const revision = step.type === 'start' ? step.copy.revision : step.successor?.revision
  const copy = findServiceCopy(service, step.copy.slot)
  if (revision === undefined || copy?.isNewerThanBackup !== true) return false
  return revision === copy.revision || revision !== service.current.number
}

/**
 * Removes the steps that would give a newer copy a definition from the backup. An older program can destroy newer data.
 * So such a copy takes only a revision that the operator has made after the restore.
 */
export function withoutStepsToOlderVersions(service: ServiceRecord, plan: ServicePlan): ServicePlan {
  const held = plan.steps.filter((step) => isStepToOlderVersion(service, step))
  if (held.length === 0) return plan
  // In an update, the planner chooses a copy's own revision only if no node can run the new one.
  const lacksNode =
    service.update.state === 'running' &&
    held.some((step) => step.type === 'start' && step.copy.revision !== service.current.number)
  return { ...plan, steps: plan.steps.filter((step) => !held.includes(step)), lacksNode: plan.lacksNode || lacksNode }
}

/** Only the node's word shows that a copy is newer. */
function describeNewerCopy(state: ClusterState, nodeId: string, task: TaskRecord | null, wayBack: string): Wording {
  const older = lastRestoreTimeOf(state) === 0 ? "the manager's log, as after a restored dump" : 'the restored backup'
  const fate = task === null || hasTaskEnded(task) ? 'has ended' : 'keeps running'
  return say`the node ${mention('node', nodeId)} says that its copy is newer than ${verbatim(older)}, and ${verbatim(fate)}; give the service its present definition again, or ${verbatim(wayBack)}`
}

/** Returns a condition for each newer copy in a slot of a service. The result is empty while an update replaces them. */
export function listNewerCopyConditionsOf(state: ClusterState, service: ServiceRecord): readonly Condition[] {
  const { name, current, update } = service
  return listNewerCopiesOf(service)
    .filter(({ revision }) => update.state !== 'running' || revision === current.number)
    .map(({ nodeId, taskId, endedTaskIds }) => {
      const task = findTask(state.tasks, taskId ?? endedTaskIds.at(-1) ?? '')
      const reason = describeNewerCopy(state, nodeId, task, `run the stored definition with service restart ${name}`)
      const items = { service: name, ...(taskId === null ? {} : { taskId }), nodeId }
      const since = task?.createdAt ?? service.updatedAt
      return withWording<Condition>({ kind: 'service-failing', ...items, since, reason: formatWording(reason) }, reason)
    })
}

export const listNewerCopyConditions = (state: ClusterState): readonly Condition[] => [
  ...[...valuesOfMap(state.services.byName)].flatMap((service) => listNewerCopyConditionsOf(state, service)),
  ...listTasksWithoutSlot(state).map(
    (task): Condition => ({
      kind: 'service-failing',
      service: task.service ?? '',
      taskId: task.id,
      nodeId: task.nodeId,
      since: task.createdAt,
      reason: formatWording(describeNewerCopy(state, task.nodeId, task, `give the copy up with task rm ${task.id}`)),
    }),
  ),
]
