import type { Notifier } from '@leastwise/base'

/** Returns a function that notifies in the next tick. Many calls in one tick cause only one notification. */
export function createBatchedNotify(changed: Notifier): () => void {
  let isDue = false
  return () => {
    if (isDue) return
    isDue = true
    process.nextTick(() => {
      isDue = false
      changed.notify()
    })
  }
}

/** Returns a function that yields the state at once and after changes. Short-lived states may be skipped. */
export function createWatchFunction<State>(
  state: () => State,
  changed: Notifier,
): (options: { readonly signal: AbortSignal }) => AsyncGenerator<State, void, void> {
  return async function* ({ signal }) {
    for (;;) {
      signal.throwIfAborted()
      let seen = state()
      yield seen
      const hasChanged = (): boolean => {
        const before = seen
        // `seen` is updated here, so that a waiting watcher does not keep an old state in memory.
        seen = state()
        return before !== seen
      }
      if (!hasChanged()) await changed.wait(signal, hasChanged)
    }
  }
}
