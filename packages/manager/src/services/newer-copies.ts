import { valuesOfMap } from '@leastwise/base'
import type { Condition } from '@leastwise/contract'
import { findManagerWithOlderGeneration } from '../state/cluster-decider.ts'
import type { ClusterCommand, ClusterState } from '../state/cluster-state.ts'
import { lastRestoreTimeOf } from '../state/last-restore.ts'
import { RESTORE_CHECKS_GENERATION } from '../state/parts/restore-checks.ts'
import { findService, findServiceCopy, listServiceCopies, type ServiceRecord } from '../state/parts/service-list.ts'
import { findTask, hasTaskEnded, type TaskRecord } from '../state/parts/task-list.ts'

/**
 * The handler in the record of a copy whose definition a restore has lost. The record only keeps the copy running. No
 * node starts it, because it is `running` from the beginning.
 */
export const NEWER_COPY_HANDLER = 'leastwise/newer-than-the-backup'

const isNewerCopy = (task: TaskRecord | null): boolean =>
  task?.handler === NEWER_COPY_HANDLER && task.slot !== undefined && !hasTaskEnded(task) && task.isUnwanted !== true

export const hasNewerCopy = (state: ClusterState, service: ServiceRecord): boolean =>
  lastRestoreTimeOf(state) > 0 &&
  listServiceCopies(service).some(({ taskId }) => isNewerCopy(findTask(state.tasks, taskId ?? '')))

const listNewerCopies = (state: ClusterState): readonly TaskRecord[] =>
  lastRestoreTimeOf(state) === 0 ? [] : [...valuesOfMap(state.tasks.byId)].filter(isNewerCopy)

/** Returns the ids of the newer copies of a service that have no slot in it. */
export function listNewerCopiesWithoutSlot(state: ClusterState, name: string): readonly string[] {
  const service = findService(state.services, name)
  return listNewerCopies(state)
    .filter(
      ({ id, slot = 0, ...task }) =>
        task.service === name && (service && findServiceCopy(service, slot))?.taskId !== id,
    )
    .map(({ id }) => id)
}

/** Returns the command that ends the adoption of copies for a node or a service; none if the log was never restored. */
export function buildRestoreCheckCommands(
  state: ClusterState,
  subject: string,
  now: number,
): readonly ClusterCommand[] {
  const restoredAt = lastRestoreTimeOf(state)
  if (restoredAt === 0 || findManagerWithOlderGeneration(state, RESTORE_CHECKS_GENERATION) !== null) return []
  return [{ part: 'restoreChecks', command: { type: 'restore-checked', subject, at: Math.max(now, restoredAt) } }]
}

export const listNewerCopyConditions = (state: ClusterState): readonly Condition[] =>
  listNewerCopies(state).map(({ id, service = '', nodeId, createdAt }) => ({
    kind: 'service-failing',
    service,
    taskId: id,
    nodeId,
    since: createdAt,
    reason: `its copy on the node ${nodeId} is newer than the restored backup, and keeps running; give the service its present definition again, or end the copy with task rm ${id}`,
  }))
