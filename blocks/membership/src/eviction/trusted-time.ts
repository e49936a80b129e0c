// An eviction is forgotten after its certificates have expired. If a clock jumped far ahead and was then corrected,
// the evicted node would be accepted again. So what is forgotten depends on this time, and not on the clock alone.

import { toNumber } from '@leastwise/base'

/** The system clock is believed if it is less than this far ahead. It is half of the shortest margin of an eviction. */
const MAX_BELIEVED_LEAD_MS = 43_200_000

/**
 * Returns the time by which evictions and certificates may be forgotten. A clock that is far ahead cannot move it.
 *
 * The result falls behind with each outage of over twelve hours, so an expired entry then stays that much longer.
 *
 * @param proven - A time that has certainly passed: the last stored result, plus the time that this process has run
 *   since.
 * @param now - The time of the system clock.
 */
export function trustedTime(proven: number, now: number): number {
  if (typeof now !== 'number') toNumber('now', now)
  return now - proven < MAX_BELIEVED_LEAD_MS ? now : proven
}
