/**
 * Waits until a waker calls the function that this adds to `sleepers`, or until the signal fires. It leaves nothing
 * behind in the set or on the signal.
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

/** Returns a function that wakes all sleepers once per tick, for example for a thousand commands that share a write. */
export function createWaker(sleepers: ReadonlySet<() => void>): () => void {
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
export function createWatch<State>(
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
        // A sleeping watcher must not keep an old state in memory.
        seen = state()
        return before !== seen
      }
      if (!hasChanged()) await sleepUntilWoken(sleepers, signal, hasChanged)
    }
  }
}
