/** Runs a function in the async context in which {@link keepAsyncContext} was called. */
type InKeptContext = <Result>(run: () => Promise<Result>) => Promise<Result>

/**
 * Keeps the present async context for later calls of the application's code. An ORM may find an open transaction in the
 * context of a caller, and would put our query into it.
 *
 * Each function runs in the continuation of a promise from the kept context. `AsyncLocalStorage.snapshot` would not do:
 * it runs the function on the caller's stack, where the package `cls-hooked` still finds the transaction.
 */
export function keepAsyncContext(): InKeptContext {
  const waiting: (() => void)[] = []
  let wake = (): void => undefined
  const arm = (): void => {
    void new Promise<void>((resolve) => {
      wake = resolve
    }).then(() => {
      arm()
      for (const start of waiting.splice(0)) start()
    })
  }
  arm()
  return async (run) =>
    await new Promise((resolve, reject) => {
      waiting.push(() => void Promise.resolve().then(run).then(resolve, reject))
      wake()
    })
}

const LOADING_CONTEXT = Symbol.for('leastwise.loading-context')

/**
 * Returns the async context in which the application has first imported Leastwise, which belongs to no request. An
 * entry point calls this while it loads, because code that is loaded on demand has the context of its first caller.
 */
export function keepLoadingContext(): InKeptContext {
  const shared = globalThis as { [LOADING_CONTEXT]?: InKeptContext }
  return (shared[LOADING_CONTEXT] ??= keepAsyncContext())
}
