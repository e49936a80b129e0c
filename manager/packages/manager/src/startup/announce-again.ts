import { systemClock } from '@leastwise/base/node'
import type { ClusterState } from '../state/cluster-state.ts'
import { followUntilAborted } from '../state/follow-until.ts'
import type { ManagerListCommand } from '../state/parts/manager-list.ts'
import type { ClusterStore } from '../state/store.ts'

const RETRY_PAUSE_MS = 1000

const findFollowersAffectedByManagerList = (before: ClusterState, after: ClusterState): readonly string[] | null =>
  before.managers === after.managers ? [] : null

/**
 * Announces again which event generation (log format version) this manager can read. This happens whenever another
 * manager announces its own generation for the first time. That manager may have loaded the list of managers from a
 * snapshot of release 0.1, which omits the generations.
 *
 * @throws the reason of `signal`.
 */
export async function reannounceEventGeneration(
  store: ClusterStore,
  own: ManagerListCommand & { readonly type: 'announce' },
  signal: AbortSignal,
): Promise<void> {
  let known: ReadonlySet<string> | null = null
  const again = { part: 'managers', command: { ...own, again: true } } as const
  const follower = { name: '', look: ({ managers }: ClusterState) => ({ managers }) }
  for await (const { managers } of followUntilAborted(store, findFollowersAffectedByManagerList, follower, signal)) {
    const current = new Set([...managers].filter(([, { reads }]) => reads > 1).map(([nodeId]) => nodeId))
    const before: ReadonlySet<string> = known ?? current
    const isNew = [...current].some((nodeId) => !before.has(nodeId))
    known = current
    // A failure of the store is retried, because a rejection of this job would stop the manager.
    while (isNew && (await store.commit(() => [again]).catch(() => null)) === null)
      await systemClock.sleep(RETRY_PAUSE_MS, { signal })
  }
  signal.throwIfAborted()
}
