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
  let isRequested = false
  let wakeWaiter: (() => void) | null = null
  return {
    request: () => {
      isRequested = true
      wakeWaiter?.()
    },
    wake: async ({ signal }) => {
      signal.throwIfAborted()
      if (!isRequested) {
        let endThisWait: () => void = () => undefined
        await new Promise<void>((resolve) => {
          endThisWait = resolve
          wakeWaiter = endThisWait
          signal.addEventListener('abort', endThisWait, { once: true })
        })
        signal.removeEventListener('abort', endThisWait)
        // Another call of `wake` may already have replaced `wakeWaiter`.
        if (wakeWaiter === endThisWait) wakeWaiter = null
        signal.throwIfAborted()
      }
      isRequested = false
    },
  }
}
