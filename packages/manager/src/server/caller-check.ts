import { AsyncLocalStorage } from 'node:async_hooks'
import type { ClusterState } from '../state/cluster-state.ts'
import type { ClusterStore } from '../state/store.ts'

/** Throws if the caller is not authorized in this state. */
export type CallerAuthorizationCheck = (state: ClusterState) => void

const currentCallerCheck = new AsyncLocalStorage<CallerAuthorizationCheck>()

/**
 * Runs an operation whose caller may lose authorization while the operation runs. A store from {@link withCallerChecks}
 * calls `judge` to authorize the caller again.
 */
export const runWithCallerCheck = async <Answer>(
  judge: CallerAuthorizationCheck,
  operation: () => Answer,
): Promise<Awaited<Answer>> => await currentCallerCheck.run(judge, operation)

/**
 * Wraps the store for operations. The caller is authorized against the newest state before a read. In each commit, the
 * caller is authorized against exactly the state that the commit changes, including changes by other managers.
 */
export const withCallerChecks = (store: ClusterStore): ClusterStore => ({
  ...store,
  upToDate: async () => {
    await store.upToDate()
    currentCallerCheck.getStore()?.(store.state())
  },
  commit: async (plan) => {
    const judge = currentCallerCheck.getStore()
    return await store.commit((state) => {
      judge?.(state)
      return plan(state)
    })
  },
})
