import { readMonotonic } from '@leastwise/base'
import type { Clock, RandomSource } from '../ports.ts'
import { isClosedPortError } from '../wire/call-errors.ts'
import { nextSessionBackoff, randomFraction } from './backoff.ts'

// Specification: rules of a session
// - closed port: For 30 s after a port has first refused the connection, the pause after a refusal is at most 1 s.

/** A closed port usually means a restart, and an attempt costs the manager nothing. */
const CLOSED_PORT_PAUSE_MS = 1000
const RESTART_MS = 30_000

/** The random pauses between failed sessions. */
export interface SessionPauses {
  /** @param wasLong - Whether the session has lasted long enough to reset the backoff. */
  readonly next: (error: unknown, wasLong: boolean) => number
  /** Call it when a session has begun. */
  readonly accepted: () => void
}

export function createSessionPauses(clock: Clock, random: RandomSource): SessionPauses {
  let backoffMs = 0
  let closedSince: number | null = null
  return {
    accepted: () => {
      closedSince = null
    },
    next: (error, wasLong) => {
      // The backoff also grows while the port is closed. So a manager that listens, and is overloaded, gets long pauses.
      backoffMs = nextSessionBackoff(wasLong ? 0 : backoffMs)
      const fraction = randomFraction(random)
      if (!isClosedPortError(error)) return backoffMs * fraction
      closedSince ??= readMonotonic(clock)
      if (Math.abs(readMonotonic(clock) - closedSince) >= RESTART_MS) return backoffMs * fraction
      return Math.min(backoffMs * fraction, (CLOSED_PORT_PAUSE_MS * (1 + fraction)) / 2)
    },
  }
}
