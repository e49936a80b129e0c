import type { Clock } from '../ports.ts'

/** Reads the monotonic time of a clock. A clock without one, such as that of a test, is assumed never to be set. */
export const readMonotonic = (clock: Pick<Clock, 'monotonic' | 'now'>): number => clock.monotonic?.() ?? clock.now()
