// A drain is the time after the application's signal in which running tasks may finish, and no new one begins. The
// polls go on meanwhile, so a release or an eviction still takes effect.

import { type Clock, onAbort } from '@leastwise/base'

export interface Drain {
  /** The application's signal. */
  readonly started: AbortSignal
  /** Aborts when the worker must stop. With a `drainMs` of 0, that is at the start. */
  readonly ended: AbortSignal
  /** At the start, this calls `waitForTasks`. The drain ends with that wait, or after `drainMs`. */
  readonly endAfter: (waitForTasks: () => Promise<unknown>) => Disposable
  /** Ends the drain now, and cancels its timer. */
  readonly end: () => void
}

export function createDrain(signal: AbortSignal | undefined, drainMs: number, clock: Clock): Drain {
  const started = signal ?? new AbortController().signal
  const ending = new AbortController()
  const end = (): void => ending.abort()
  return {
    started,
    ended: drainMs === 0 ? started : ending.signal,
    endAfter: (waitForTasks) =>
      onAbort(started, () => {
        if (drainMs === 0) return
        Promise.race([waitForTasks(), clock.sleep(drainMs, { signal: ending.signal })]).then(end, end)
      }),
    end,
  }
}
