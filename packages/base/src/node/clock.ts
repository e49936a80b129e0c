import { setTimeout as timer } from 'node:timers/promises'
import type { Clock } from '../ports.ts'

// The longest delay that `setTimeout` supports. A timer with a longer delay fires at once.
export const LONGEST_TIMER_MS: number = 2 ** 31 - 1

/** The {@link Clock} that uses the system time and real timers. */
export const systemClock: Clock = {
  now: () => Date.now(),
  monotonic: () => performance.now(),
  sleep: async (ms, { signal }) => {
    signal.throwIfAborted()
    let left = Math.max(0, ms)
    do {
      const slice = Math.min(left, LONGEST_TIMER_MS)
      try {
        await timer(slice, undefined, { signal })
      } catch (error) {
        signal.throwIfAborted()
        throw error
      }
      left -= slice
    } while (left > 0)
  },
}
