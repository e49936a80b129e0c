import type { Clock } from '@leastwise/base'
import { systemClock } from 'leastwise/identity/node'

/** A test may replace `Date.now` to set the clock of a manager. */
const realNow = Date.now

/** The clock of one machine. It runs in real time. */
export interface MachineClock extends Required<Clock> {
  /** Sets the time, as NTP does. Timers and the monotonic clock do not notice. A suspension looks the same. */
  readonly step: (ms: number) => void
  /** Lets time pass on both clocks. Timers do not notice. */
  readonly skip: (ms: number) => void
}

/** @param offMs - How far the clock is ahead of the real time. */
export function machineClock(offMs = 0): MachineClock {
  const ahead = { wallMs: offMs, monotonicMs: 0 }
  return {
    now: () => realNow() + ahead.wallMs,
    monotonic: () => performance.now() + ahead.monotonicMs,
    sleep: systemClock.sleep,
    step: (ms) => {
      ahead.wallMs += ms
    },
    skip: (ms) => {
      ahead.wallMs += ms
      ahead.monotonicMs += ms
    },
  }
}
