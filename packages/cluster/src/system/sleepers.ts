/**
 * Adds a callback to `sleepers`, and waits until it is called or the signal aborts. The callback and the abort listener
 * are then removed.
 */
export async function sleepUntilWoken(
  sleepers: Set<() => void>,
  signal: AbortSignal,
  isWanted: () => boolean = () => true,
): Promise<void> {
  if (signal.aborted) return
  await new Promise<void>((resolve) => {
    const end = (): void => {
      sleepers.delete(wake)
      signal.removeEventListener('abort', end)
      resolve()
    }
    const wake = (): void => {
      if (isWanted()) end()
    }
    sleepers.add(wake)
    signal.addEventListener('abort', end)
  })
}

/**
 * Returns a function that calls all callbacks in `sleepers` in the next tick. If that function is called many times in
 * one tick, each callback still runs only once.
 */
export function createBatchedWakeUp(sleepers: ReadonlySet<() => void>): () => void {
  let isDue = false
  return () => {
    if (isDue) return
    isDue = true
    process.nextTick(() => {
      isDue = false
      for (const wake of [...sleepers]) wake()
    })
  }
}

/** Returns a function that yields the state at once and after changes. Short-lived states may be skipped. */
export function createWatchFunction<State>(
  state: () => State,
  sleepers: Set<() => void>,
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
      if (!hasChanged()) await sleepUntilWoken(sleepers, signal, hasChanged)
    }
  }
}
