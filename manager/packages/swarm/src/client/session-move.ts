import { raceJobs, readMonotonic } from '@leastwise/base'
import { createTrigger, type Trigger } from '@leastwise/membership/renewal/trigger.ts'
import type { Clock, RandomSource } from '../ports.ts'
import type { NodeCredentials } from './events.ts'
import { pickRandomDurationUpTo, REREGISTRATION_JITTER_MS } from './heartbeat-pause.ts'
import type { RegistrationRateLimit } from './registration-pace.ts'
import { buildTlsReport, isSameTlsReport } from './tls-report.ts'

// Specification: rules of a session
// - moves: Our nodes move a session to a new connection after a renewal, after a change of trust, and 5 to 10 minutes
//   before the certificate that the manager has shown expires. They connect first, and then wait 15 s for the answer.
//   The manager cuts the connection of a former certificate 30 s after the node has used the next one.

/**
 * After a certificate renewal, a session keeps its old connection for a random time between this value and twice this
 * value. Managers accept the old certificate for 30 seconds.
 */
const SESSION_RECONNECT_DELAY_MS = 7000

/** Options of {@link planSessionReconnect}. */
export interface SessionReconnectOptions {
  readonly current: () => NodeCredentials
  /** Fires when the node has new trusted roots, or another issuer. */
  readonly trustChanged: Trigger
  /** Fires when the node has a new certificate. */
  readonly certified: Trigger
  readonly registrations: RegistrationRateLimit
  readonly clock: Clock
  readonly random: RandomSource
}

/** Decides when a session must move to a new connection. */
export interface SessionReconnectPlan {
  readonly due: (signal: AbortSignal) => Promise<void>
  /** Requests the move to a new connection now. */
  readonly request: () => void
}

/**
 * Decides when a session must move to a new connection. Call this function when the session begins, because later
 * credentials are compared with the credentials at that time.
 */
export function planSessionReconnect({
  current,
  trustChanged,
  certified,
  registrations,
  clock,
  random,
}: SessionReconnectOptions): SessionReconnectPlan {
  const initial = current()
  const reported = buildTlsReport(initial)
  const { request, wake } = createTrigger()
  const waitForTrustChange = async (signal: AbortSignal): Promise<void> => {
    while (isSameTlsReport(reported, buildTlsReport(current()))) await trustChanged.wake({ signal })
    const pauseMs = Math.max(
      pickRandomDurationUpTo(REREGISTRATION_JITTER_MS, random),
      registrations.pauseMs(clock.now()),
    )
    await clock.sleep(pauseMs, { signal })
  }
  // A connection keeps the certificate that it started with. A manager accepts that certificate for a short time after
  // the renewal. The delay lets reports that are in flight arrive before the move.
  const waitForRenewal = async (signal: AbortSignal): Promise<void> => {
    while (current().certificateChain === initial.certificateChain) await certified.wake({ signal })
    const delayMs = SESSION_RECONNECT_DELAY_MS + pickRandomDurationUpTo(SESSION_RECONNECT_DELAY_MS, random)
    const moveAt = readMonotonic(clock) + delayMs
    while (readMonotonic(clock) < moveAt) await clock.sleep(moveAt - readMonotonic(clock), { signal })
  }
  const waitForRequest = async (signal: AbortSignal): Promise<void> => {
    await wake({ signal })
  }
  return {
    request,
    due: async (signal) => {
      await raceJobs(signal, [waitForTrustChange, waitForRenewal, waitForRequest])
    },
  }
}
