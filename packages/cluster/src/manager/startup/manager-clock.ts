import { type Certificate, type Clock, issuerClock, SKEW_TOLERANCE_MS } from '@leastwise/identity'
import { systemClock } from '@leastwise/identity/node'
import type { Announce } from '../../contract/events.ts'

/** Node 20.19, the oldest that runs this program, is from March 2025: no clock that is right says less. */
export const EARLIEST_TIME: number = Date.UTC(2025, 0, 1)

/** Machines without a clock of their own start in the past, and are corrected within seconds when they reach the network. */
export const CORRECTION_MS = 60_000

export interface ManagerClock extends Clock {
  /** Ends the wait for a correction of the system's clock. A time before {@link EARLIEST_TIME} stays doubted. */
  readonly believe: () => void
}

export interface ManagerClockOptions {
  /** When this manager became a member of the cluster: it was never earlier than that. */
  readonly memberSince: number
  /** The manager's own certificate. */
  readonly certificate: () => Pick<Certificate, 'notAfter' | 'notBefore'>
  readonly announce: Announce
  readonly system?: Clock
  /** Milliseconds since any moment; never goes back. */
  readonly elapsed?: () => number
}

/**
 * The system's clock, except while it says that the cluster is not there yet: then time goes on from the moment in which the manager's certificate was issued, until
 * the clock is corrected or {@link CORRECTION_MS} have passed. A manager that acted on such a clock would replace good certificates, its own first, by some that nobody takes.
 *
 * A clock that is merely behind the certificate is believed: that one may come from a moment in which the clock was ahead, and to go by it would forget evictions.
 */
export function managerClock(options: ManagerClockOptions): ManagerClock {
  const { memberSince, certificate, announce, system = systemClock, elapsed = () => performance.now() } = options
  const startedAt = elapsed()
  let isDoubted = false
  let isConfirmed = false
  return {
    believe: () => {
      isConfirmed = true
    },
    sleep: system.sleep,
    now: () => {
      const [said, passed] = [system.now(), elapsed() - startedAt]
      const isBelieved = said >= EARLIEST_TIME && (isConfirmed || passed > CORRECTION_MS)
      if (isDoubted !== (said < memberSince - SKEW_TOLERANCE_MS && !isBelieved)) {
        isDoubted = !isDoubted
        announce({
          event: isDoubted ? 'clock-doubted' : 'clock-believed',
          clock: new Date(said).toISOString(),
          memberSince: new Date(memberSince).toISOString(),
        })
      }
      return isDoubted ? Math.round(issuerClock(certificate()).saidAt + passed) : said
    },
  }
}
