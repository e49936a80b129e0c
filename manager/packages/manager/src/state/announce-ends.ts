import { diffMaps } from '@leastwise/base'
import type { AnnounceManagerEvent, ManagerAnnouncement } from '@leastwise/contract'
import { isEvicted, listEvictions, nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import type { ClusterEvent, ClusterState } from './cluster-state.ts'
import type { StateChange } from './log/log-store.ts'
import { hasTaskEnded, type TaskRecord } from './parts/tasks/task-list.ts'
import type { ClusterStore } from './store.ts'

type ClusterChange = StateChange<ClusterState, ClusterEvent>
type TaskEndState = Pick<TaskRecord, 'exitCode' | 'state'>

function listNodeRemovedAnnouncements({ before, after, events }: ClusterChange): readonly ManagerAnnouncement[] {
  const evictions =
    events === null
      ? listEvictions(after.membership).filter(({ nodeId }) => !isEvicted(before.membership, nodeId))
      : events.flatMap((each) => (each.part === 'membership' && each.event.type === 'node-evicted' ? [each.event] : []))
  return evictions.map(({ nodeId, reason }) => ({ event: 'node-removed', nodeId, reason }))
}

function listTaskEndedAnnouncements({ before, after, events }: ClusterChange): readonly ManagerAnnouncement[] {
  if (before.tasks === after.tasks) return []
  // If the task history limit is small, one log entry can both end and remove a task. The task's last report is then
  // found only in the events.
  const reports = new Map<string, TaskEndState>()
  for (const each of events ?? [])
    if (each.part === 'tasks' && each.event.type === 'task-reported') reports.set(each.event.id, each.event)
  const endOfGone = (task: TaskRecord): TaskEndState => {
    const reported = { ...task, ...reports.get(task.id) }
    if (hasTaskEnded(reported)) return reported
    // A log of release 0.2 removes the tasks of a removed node. They count as `orphaned`.
    return { state: nodeOf(after.membership, task.nodeId) === null ? 'orphaned' : 'remove', exitCode: null }
  }
  return diffMaps(before.tasks.byId, after.tasks.byId).flatMap(({ before: old, after: now }) => {
    const task = now ?? old
    if (task === null || (old !== null && hasTaskEnded(old)) || (now !== null && !hasTaskEnded(now))) return []
    // A preparation that succeeds is removed, and has never run.
    if (now === null && task.isPreparation === true) return []
    const { id: taskId, nodeId, service } = task
    // The task's message is left out. The message holds the result or the error of a function, which may contain a
    // secret.
    const { state, exitCode } = now ?? endOfGone(task)
    return [{ event: 'task-ended', taskId, nodeId, ...(service === undefined ? {} : { service }), state, exitCode }]
  })
}

/** Emits an event for each later node removal and each later task end, whichever manager makes the change. */
export function announceRemovalsAndTaskEnds(
  store: Pick<ClusterStore, 'onChange'>,
  announce: AnnounceManagerEvent,
): void {
  store.onChange((change) => {
    for (const announcement of [...listNodeRemovedAnnouncements(change), ...listTaskEndedAnnouncements(change)])
      announce(announcement)
  })
}
