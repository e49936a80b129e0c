/** Passes events from the agent's background loops to the caller that iterates over them. */
export interface EventQueue<T> {
  readonly push: (event: T) => void
  /** Ends the iteration after all pushed events have been read. If a failure is given, the iteration then throws it. */
  readonly close: (failure?: { readonly error: unknown }) => void
  readonly drain: () => AsyncGenerator<T, void, void>
}

/** Creates an empty queue for one reader. */
export function createEventQueue<T>(): EventQueue<T> {
  const waiting: T[] = []
  let ended: { readonly failure: { readonly error: unknown } | null } | null = null
  let wake: () => void = () => undefined
  return {
    push: (event) => {
      waiting.push(event)
      wake()
    },
    close: (failure) => {
      ended ??= { failure: failure ?? null }
      wake()
    },
    drain: async function* () {
      for (;;) {
        for (let event = waiting.shift(); event !== undefined; event = waiting.shift()) yield event
        if (ended !== null) {
          if (ended.failure !== null) throw ended.failure.error
          return
        }
        await new Promise<void>((resolve) => {
          wake = resolve
        })
      }
    },
  }
}
