import { differencesOf } from '../../storage/shared-map.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import { followUntil } from '../state/follow-until.ts'
import { findTask, type TaskRecord } from '../state/parts/task-list.ts'
import type { Store } from '../state/store.ts'

const concerned = ({ tasks: before }: ClusterState, { tasks: after }: ClusterState): readonly string[] =>
  [...differencesOf(before.byId, after.byId)].map(({ key }) => key)

/** A task now and again after its changes, until the signal fires; null when there is none. However many are waited for, a change wakes only those who wait for its task. */
export async function* watchTask(
  store: Pick<Store, 'follow'>,
  id: string,
  signal: AbortSignal,
): AsyncGenerator<TaskRecord | null, void, void> {
  const follower = { name: id, look: ({ tasks }: ClusterState) => ({ task: findTask(tasks, id) }) }
  for await (const { task } of followUntil(store, concerned, follower, signal)) yield task
}
