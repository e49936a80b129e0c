// Two pauses between the renewals of an identity that the schedule does not decide.

import { systemClock } from '@leastwise/base/node/clock.ts'
import { MAX_RECOVERY_GRACE_MS } from '@leastwise/membership/recovery/recoveries.ts'
import type { Block } from '@leastwise/storage/block/open-block.ts'
import type { RenewalParts } from './renewal-attempt.ts'

/** An expired node asks again after one to two times this pause, while it may still return. */
// Limit: shortest pause between the attempts of an expired `openIdentity`.
const RETURN_PAUSE_MS = 10_000

/** Returns the pause before the next attempt of an expired node that may still return, and otherwise null. */
export function pauseOfExpiredNode({ credentials, clock }: RenewalParts, isEvicted: () => boolean): number | null {
  const expiredForMs = clock.now() - credentials.current().notAfter
  const mayReturn = expiredForMs > 0 && expiredForMs < MAX_RECOVERY_GRACE_MS && !isEvicted()
  return mayReturn ? RETURN_PAUSE_MS * (1 + Math.random()) : null
}

/** The clock of a test may stand still. A requested renewal then follows the last one after this real time. */
const TEST_SPACING_MS = 20
const testSpacing: Block['clock'] = {
  ...systemClock,
  sleep: async (_ms, sleepOptions) => await systemClock.sleep(TEST_SPACING_MS, sleepOptions),
}

/** Returns the clock that times the least pause between two requested renewals. */
export const spacingClockOf = (clock: Block['clock']): Block['clock'] => (clock === systemClock ? clock : testSpacing)
