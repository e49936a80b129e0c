import { systemClock } from 'leastwise/identity/node'
import { CALL_TIMEOUT_MS } from '../../packages/swarm/src/node/client/manager-link.ts'
import type { Clock } from '../../packages/swarm/src/ports.ts'

/** Longer pauses are those before a renewal; hurried, a node would renew again and again. */
const LONGEST_HURRIED_MS = 60_000

/** The real clock, of which no pause is longer than `mostMs`; but deadlines of calls and sessions, and the time until a renewal, are what they are. */
export const hurriedClock = (mostMs: number): Clock => ({
  now: systemClock.now,
  sleep: async (ms, options) => {
    // A session waits for its first answer as long as one call, or several.
    const isKept = (ms > 0 && ms % CALL_TIMEOUT_MS === 0) || ms > LONGEST_HURRIED_MS
    await systemClock.sleep(isKept ? ms : Math.min(ms, mostMs), options)
  },
})
