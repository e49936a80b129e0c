import { diffMaps } from '@leastwise/base'
import type { ClusterState } from '../state/cluster-state.ts'
import { followUntilAborted } from '../state/follow-until.ts'
import { findTask, type TaskRecord } from '../state/parts/tasks/task-list.ts'
import type { ClusterStore } from '../state/store.ts'

const findChangedTaskIds = ({ tasks: before }: ClusterState, { tasks: after }: ClusterState): readonly string[] =>
  diffMaps(before.byId, after.byId).map(({ key }) => key)

/**
 * Yields a task's record immediately and after each change, until the signal aborts. Yields null if the task does not
 * exist. A change of one task wakes only the watchers of that task.
 */
export async function* watchTask(
  store: Pick<ClusterStore, 'follow'>,
  id: string,
  signal: AbortSignal,
): AsyncGenerator<TaskRecord | null, void, void> {
  const follower = { name: id, look: ({ tasks }: ClusterState) => ({ task: findTask(tasks, id) }) }
  for await (const { task } of followUntilAborted(store, findChangedTaskIds, follower, signal)) yield task
}
