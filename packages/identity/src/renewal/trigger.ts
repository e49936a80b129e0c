/** Passes a request for immediate action to one waiter. A request is remembered until the waiter consumes it. */
export interface Trigger {
  /** Makes a request. Several requests before {@link Trigger.wake} resolves count as one. */
  readonly request: () => void
  /**
   * Waits for a request and consumes it. It resolves at once if a request is pending. An aborted wait consumes nothing.
   * Use only one waiter at a time.
   */
  readonly wake: (options: { readonly signal: AbortSignal }) => Promise<void>
}

/**
 * Creates a {@link Trigger}. Pass its `wake` to {@link renewals}, and call its `request` when an operator or a manager
 * asks for a renewal.
 */
export function createTrigger(): Trigger {
  let asked = false
  let answer: (() => void) | null = null
  return {
    request: () => {
      asked = true
      answer?.()
    },
    wake: async ({ signal }) => {
      signal.throwIfAborted()
      if (!asked) {
        let mine: () => void = () => undefined
        await new Promise<void>((resolve) => {
          mine = resolve
          answer = mine
          signal.addEventListener('abort', mine, { once: true })
        })
        signal.removeEventListener('abort', mine)
        // Another call of `wake` may already have replaced `answer`.
        if (answer === mine) answer = null
        signal.throwIfAborted()
      }
      asked = false
    },
  }
}
