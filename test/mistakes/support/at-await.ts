import { promiseHooks } from 'node:v8'

/** Calls `cancel` when this many `await`s of the process have continued. The result stops the count, and returns it. */
export function atAwait(step: number, cancel: () => unknown): () => number {
  let count = 0
  const stop = promiseHooks.onBefore(() => {
    count += 1
    if (count === step) queueMicrotask(cancel)
  }) as () => void
  return () => {
    stop()
    return count
  }
}
