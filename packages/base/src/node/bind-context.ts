import { AsyncResource } from 'node:async_hooks'

/** Binds a function to the present async context. `AsyncResource.bind` is too slow to be called for each write. */
export function bindContext<Given, Result>(run: (given: Given) => Result): (given: Given) => Result {
  const context = new AsyncResource('leastwise')
  return (given) => context.runInAsyncScope(run, undefined, given)
}
