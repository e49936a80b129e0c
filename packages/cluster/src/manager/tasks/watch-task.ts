import { differencesOf } from '../../storage/shared-map.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import { followUntil } from '../state/follow-until.ts'
import { findTask, type TaskRecord } from '../state/parts/task-list.ts'
import type { Store } from '../state/store.ts'

const concerned = ({ tasks: before }: ClusterState, { tasks: after }: ClusterState): readonly string[] =>
  [...differencesOf(before.byId, after.byId)].map(({ key }) => key)

/**
 * Yields a task at once and after each change, until the signal fires; null if there is no such task. A change wakes
 * only the watchers of its task, however many tasks are watched.
 */
export async function* watchTask(
  store: Pick<Store, 'follow'>,
  id: string,
  signal: AbortSignal,
): AsyncGenerator<TaskRecord | null, void, void> {
  const follower = { name: id, look: ({ tasks }: ClusterState) => ({ task: findTask(tasks, id) }) }
  for await (const { task } of followUntil(store, concerned, follower, signal)) yield task
}
