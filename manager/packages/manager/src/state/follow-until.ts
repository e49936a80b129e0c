import type { ClusterState } from './cluster-state.ts'
import type { FindAffectedFollowers, Follower } from './log/follow.ts'
import type { ClusterStore } from './store.ts'

/** Yields the values that a follower computes from the state, until the signal aborts. */
export async function* followUntilAborted<Value>(
  store: Pick<ClusterStore, 'follow'>,
  concerned: FindAffectedFollowers<ClusterState>,
  follower: Follower<ClusterState, Value>,
  signal: AbortSignal,
): AsyncGenerator<Value, void, void> {
  if (signal.aborted) return
  const changes = store.follow(concerned, follower)
  const end = (): void => {
    void changes.return?.()
  }
  signal.addEventListener('abort', end)
  try {
    for await (const value of changes) yield value
  } finally {
    signal.removeEventListener('abort', end)
  }
}
