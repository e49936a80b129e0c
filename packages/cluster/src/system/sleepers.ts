/** Waits until something calls what it put among `sleepers`, or the signal fires; leaves neither set nor signal any fuller. */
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

/** Wakes all of them once for whatever happens in one go, such as a thousand commands that share a write. */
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

/** Makes what gives a state now, and again after changes; states that were passed over quickly are left out. */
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
        // Nobody who sleeps keeps an old state in memory.
        seen = state()
        return before !== seen
      }
      if (!hasChanged()) await sleepUntilWoken(sleepers, signal, hasChanged)
    }
  }
}
