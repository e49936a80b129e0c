import { diffMaps } from '../../storage/shared-map.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import { followUntilAborted } from '../state/follow-until.ts'
import { findTask, type TaskRecord } from '../state/parts/task-list.ts'
import type { ClusterStore } from '../state/store.ts'

const affectedTaskIds = ({ tasks: before }: ClusterState, { tasks: after }: ClusterState): readonly string[] =>
  [...diffMaps(before.byId, after.byId)].map(({ key }) => key)

/**
 * Yields a task at once and after each change, until the signal fires; null if there is no such task. A change wakes
 * only the watchers of its task, however many tasks are watched.
 */
export async function* watchTask(
  store: Pick<ClusterStore, 'follow'>,
  id: string,
  signal: AbortSignal,
): AsyncGenerator<TaskRecord | null, void, void> {
  const follower = { name: id, look: ({ tasks }: ClusterState) => ({ task: findTask(tasks, id) }) }
  for await (const { task } of followUntilAborted(store, affectedTaskIds, follower, signal)) yield task
}
