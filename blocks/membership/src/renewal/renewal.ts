// The loop that renews a node's certificate before it expires. It never gives up, and it never runs without pauses,
// whatever the clock or the server says. `renewal-schedule.ts` calculates the pauses.

import { FUNCTION, optional, type Rules, readPureOptions } from '@leastwise/base'
import { CLOCK, MILLISECONDS, SIGNAL } from '@leastwise/identity/certificate/option-rules.ts'
import type { Validity } from '@leastwise/identity/certificate/validity.ts'
import { RENEWAL_BASE_MS, renewalDelay, retryDelay } from '@leastwise/identity/issuing/renewal-schedule.ts'
import type { Clock } from '@leastwise/identity/ports.ts'
import { type ClockReading, type ClockSkew, measureSkew } from './skew.ts'
import { sleepOrWake } from './sleep-or-wake.ts'

/**
 * The longest single sleep of {@link renewals}. So a suspended machine or a corrected clock is noticed within an hour.
 */
export const MAX_SLEEP_MS = 3_600_000

/**
 * The minimum time between the end of one renewal attempt and a requested one. It prevents a busy loop if `wake` always
 * resolves at once.
 */
export const MIN_RENEWAL_SPACING_MS = 1000

/** The status of the automatic renewal of one identity. */
export interface RenewalState {
  /**
   * The time of the next scheduled attempt in epoch milliseconds. A request can start it earlier. `null` while an
   * attempt runs.
   */
  readonly nextRenewalAt: number | null
  /** The error of the last attempt, or `null` if it has not failed. */
  readonly lastError: unknown
  /** The number of consecutive failed attempts. */
  readonly attempts: number
  /**
   * How far the issuer's clock is ahead of the local clock, measured at the last renewal. `null` before the first
   * renewal, and without {@link RenewalOptions.issuerClock}.
   */
  readonly clockSkew: ClockSkew | null
}

/** Options of {@link renewals}. */
export interface RenewalOptions<Identity extends Validity> {
  /**
   * Performs one renewal: it creates a key, gets a certificate, and stores both durably before the promise resolves.
   * The `current` identity stays in use until then. If it throws, the renewal is retried.
   */
  readonly renew: (current: Identity, options: { readonly signal: AbortSignal }) => Promise<Identity>
  readonly clock: Clock
  /** Returns a new random number in [0, 1) at each call, such as `Math.random`. */
  readonly jitter: () => number
  readonly signal: AbortSignal
  /**
   * Estimates the issuer's time from a new identity. Pass {@link issuerClock}, unless the issuer backdates certificates
   * differently. The result is only reported, and never affects the schedule. Otherwise the answering server could make
   * a node renew at any time.
   */
  readonly issuerClock?: (identity: Identity) => ClockReading
  /** Called whenever the status changes. It must not throw. */
  readonly onState?: (state: RenewalState) => void
  /**
   * Resolves when an immediate renewal is requested; see {@link createTrigger}. An aborted call must not consume a
   * request.
   */
  readonly wake?: (options: { readonly signal: AbortSignal }) => Promise<void>
  /** The longest time between two readings of the clock. The default is 1 hour. */
  readonly maxSleepMs?: number
  /** Waits for the pause of 1 second before a requested attempt. The default is `clock`. */
  readonly spacingClock?: Clock
  /** Called after each sleep. If it returns true, the renewal starts before its scheduled time. */
  readonly isNeeded?: () => boolean
}

const RENEWAL_OPTIONS: Rules<RenewalOptions<Validity>> = {
  renew: FUNCTION,
  clock: CLOCK,
  jitter: FUNCTION,
  signal: SIGNAL,
  issuerClock: optional(FUNCTION),
  onState: optional(FUNCTION),
  wake: optional(FUNCTION),
  maxSleepMs: optional(MILLISECONDS),
  spacingClock: optional(CLOCK),
  isNeeded: optional(FUNCTION),
}

/**
 * Renews the certificate of an identity repeatedly, for as long as the caller iterates. Each renewal happens at a
 * random time between 50% and 80% of the lifetime. It happens at once if that time has passed, or if `wake` resolves.
 * After a failure it is retried with growing pauses, also after the certificate has expired.
 *
 * These minimum pauses prevent a busy loop:
 *
 * - Two scheduled attempts are at least 5 seconds apart. If new certificates are already due, because the clock of the
 *   node or of the issuer is wrong, the pauses grow as after failures.
 * - A retry follows a failure after at least half of that time.
 * - A requested attempt follows the previous attempt after at least 1 second.
 *
 * The clock is read again after each sleep of at most 1 hour. Setting the clock back cannot lengthen a pause. If it
 * makes an expired certificate valid again, the pause ends early.
 *
 * @param current - The identity in use.
 * @returns Each identity that `renew` has returned. If the signal aborts, the iterator rejects with its reason.
 * @see Docker Swarm renews in the same window.
 *
 * @example
 * ```ts
 * import { renewals } from 'leastwise/identity/parts'
 * import { systemClock } from 'leastwise/identity/node'
 *
 * const DAY_MS = 86_400_000
 * // This certificate is past 80% of its lifetime, so the first renewal starts at once.
 * const current = { notBefore: Date.now() - 80 * DAY_MS, notAfter: Date.now() + 10 * DAY_MS }
 * // A real function creates a key, requests a certificate, and stores both.
 * const renew = async () => ({ notBefore: Date.now(), notAfter: Date.now() + 90 * DAY_MS })
 * const { signal } = new AbortController()
 *
 * for await (const renewed of renewals(current, { renew, clock: systemClock, jitter: Math.random, signal })) {
 *   assert.ok(renewed.notAfter > current.notAfter)
 *   break // A real program gives each new identity to its servers, and continues the loop.
 * }
 * ```
 */
export function renewals<Identity extends Validity>(
  current: Identity,
  options: RenewalOptions<Identity>,
): AsyncGenerator<Identity, void, void> {
  return renewRepeatedly(current, readPureOptions('renewals', options, RENEWAL_OPTIONS))
}

async function* renewRepeatedly<Identity extends Validity>(
  current: Identity,
  options: RenewalOptions<Identity>,
): AsyncGenerator<Identity, void, void> {
  const { renew, clock, jitter, signal, onState, maxSleepMs = MAX_SLEEP_MS } = options
  let identity = current
  let attempts = 0
  let lastError: unknown = null
  let clockSkew: ClockSkew | null = null
  let lastAttemptEndedAt = -Infinity
  const report = (nextRenewalAt: number | null): void =>
    onState?.({ nextRenewalAt, lastError, attempts, clockSkew: clockSkew && { ...clockSkew } })

  // Waits until the clock reaches `dueAt`, or until a renewal is requested. It sleeps for at most `longestMs` in total,
  // even if the clock is set back.
  const pause = async (dueAt: number, longestMs: number): Promise<void> => {
    report(dueAt)
    const wasExpired = clock.now() >= identity.notAfter
    let leftMs = longestMs
    for (;;) {
      const sleepMs = Math.min(dueAt - clock.now(), leftMs, maxSleepMs)
      if (sleepMs <= 0) return
      const sleepResult = await sleepOrWake(sleepMs, options)
      if (sleepResult === 'woken' || options.isNeeded?.() === true) break
      leftMs -= sleepMs
      // The clock was ahead, and is corrected. The pause for an expired certificate could outlast the valid one.
      if (wasExpired && clock.now() < identity.notAfter) leftMs = Math.min(leftMs, RENEWAL_BASE_MS)
    }
    // The renewal comes early, so it only keeps its distance from the last attempt.
    const spacingMs = Math.min(lastAttemptEndedAt + MIN_RENEWAL_SPACING_MS - clock.now(), MIN_RENEWAL_SPACING_MS)
    if (spacingMs > 0) await sleepOrWake(spacingMs, { clock: options.spacingClock ?? clock, signal })
  }

  let renewedAt: number | null = null
  // The number of consecutive renewals whose certificate was already due for renewal.
  let alreadyDueCount = 0
  const renewalPause = (now: number, unit: number): number => {
    const delayMs = renewalDelay(identity, now, unit)
    if (renewedAt === null) return delayMs
    const arrivedFresh = renewalDelay(identity, renewedAt, unit) > 0
    alreadyDueCount = arrivedFresh ? 0 : alreadyDueCount + 1
    const backoffMs =
      alreadyDueCount === 0 ? 0 : retryDelay({ failures: alreadyDueCount, remainingMs: identity.notAfter - now, unit })
    return Math.max(RENEWAL_BASE_MS, backoffMs, delayMs)
  }

  for (;;) {
    signal.throwIfAborted()
    const now = clock.now()
    const delayMs =
      attempts === 0
        ? renewalPause(now, jitter())
        : retryDelay({ failures: attempts, remainingMs: identity.notAfter - now, unit: jitter() })
    await pause(now + delayMs, delayMs)
    report(null)
    const askedAt = clock.now()
    try {
      identity = await renew(identity, { signal })
      attempts = 0
      lastError = null
      renewedAt = clock.now()
    } catch (error) {
      signal.throwIfAborted()
      attempts += 1
      lastError = error
    }
    lastAttemptEndedAt = clock.now()
    if (attempts > 0) continue
    if (options.issuerClock !== undefined)
      clockSkew =
        measureSkew({ askedAt, answeredAt: lastAttemptEndedAt, ...options.issuerClock(identity) }) ?? clockSkew
    yield identity
  }
}
