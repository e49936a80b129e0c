import type { Clock } from '@leastwise/identity'
import { systemClock } from '@leastwise/identity/node'

/** A signal that aborts when another signal does, or after a timeout. */
export interface Deadline extends Disposable {
  readonly signal: AbortSignal
}

/**
 * Creates a deadline. `AbortSignal.any` with `AbortSignal.timeout` would be simpler, but may never abort: nothing
 * references the timeout signal, so Node may garbage-collect it together with its timer.
 */
export function createDeadline(signal: AbortSignal, waitMs: number, clock: Clock = systemClock): Deadline {
  const over = new AbortController()
  const end = (): void => {
    over.abort(signal.aborted ? signal.reason : new DOMException('the time is over', 'TimeoutError'))
  }
  const timer = new AbortController()
  clock.sleep(waitMs, { signal: timer.signal }).then(end, () => undefined)
  if (signal.aborted) end()
  else signal.addEventListener('abort', end, { once: true })
  return {
    signal: over.signal,
    [Symbol.dispose]: () => {
      timer.abort()
      signal.removeEventListener('abort', end)
    },
  }
}
