import { setTimeout as timer } from 'node:timers/promises'
import type { Clock } from '../ports.ts'

// Longer timers fire at once (2^31 - 1 ms is the platform's limit).
export const LONGEST_TIMER_MS: number = 2 ** 31 - 1

/** The system's clock. */
export const systemClock: Clock = {
  now: () => Date.now(),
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
