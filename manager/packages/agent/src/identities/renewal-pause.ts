import type { SteadyClock } from '@leastwise/contract'

/** Timers stand still while a machine is suspended. So the clock is read this often, unless it is steady. */
const CLOCK_CHECK_MS = 10_000

/** Returns how long to sleep before the next check of a credential whose renewal is due in `leftMs`. */
export const renewalPauseMs = (clock: SteadyClock, leftMs: number): number =>
  clock.isSteady === true ? leftMs : Math.min(leftMs, CLOCK_CHECK_MS)
