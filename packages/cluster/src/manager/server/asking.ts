import { AsyncLocalStorage } from 'node:async_hooks'
import type { ClusterState } from '../state/cluster-state.ts'
import type { Store } from '../state/store.ts'

/** Throws when this state gives whoever asks no right to. */
export type Judge = (state: ClusterState) => void

const asking = new AsyncLocalStorage<Judge>()

/** Runs an operation for somebody whose rights may end before it has come to its end. */
export const askedBy = async <Answer>(judge: Judge, operation: () => Answer): Promise<Awaited<Answer>> =>
  await asking.run(judge, operation)

/**
 * The store for operations: whoever asks is judged by the newest state before it is read, and in each commit by the very state that the commit changes, whichever manager
 * has changed it before.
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
