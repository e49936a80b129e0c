import { AsyncLocalStorage } from 'node:async_hooks'
import type { ClusterState } from '../state/cluster-state.ts'
import type { Store } from '../state/store.ts'

/** Throws if the caller is not authorized in this state. */
export type Judge = (state: ClusterState) => void

const asking = new AsyncLocalStorage<Judge>()

/** Runs an operation for a caller whose rights may end before the operation does. */
export const askedBy = async <Answer>(judge: Judge, operation: () => Answer): Promise<Awaited<Answer>> =>
  await asking.run(judge, operation)

/**
 * Wraps the store for operations. The caller is authorized against the newest state before a read. In each commit it is
 * authorized against exactly the state that the commit changes, including changes by other managers.
 */
export const judging = (store: Store): Store => ({
  ...store,
  upToDate: async () => {
    await store.upToDate()
    asking.getStore()?.(store.state())
  },
  commit: async (plan) => {
    const judge = asking.getStore()
    return await store.commit((state) => {
      judge?.(state)
      return plan(state)
    })
  },
})
