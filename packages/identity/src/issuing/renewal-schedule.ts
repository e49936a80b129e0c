// Calculates when a node renews, and when it tries again. The times are random, so that the nodes of a cluster do not
// all come at once, and early, so that an outage of the server does not let certificates expire.

import {
  checkComparableTime,
  checkNumberType,
  checkShape,
  type Now,
  type Rules,
  readNow,
  readPureOptions,
} from '@leastwise/base'
import { ANY_NUMBER, MILLISECONDS } from '../certificate/option-rules.ts'
import type { Validity } from '../certificate/validity.ts'
import { describeNumber } from '../describe-number.ts'

/** The window for a renewal begins after this part of the lifetime. */
const EARLIEST_PART = 0.5
const WINDOW_PART = 0.3

/**
 * Returns how long to wait before a certificate is renewed: until a random time between 50% and 80% of its lifetime, as
 * in Docker Swarm. That lifetime counts from `notBefore`.
 *
 * @param unit - A random number in [0, 1), such as `Math.random()`. It chooses the time: 0 gives 50%.
 * @returns Milliseconds, or 0 if that time has passed. Wait with `systemClock.sleep`, because `setTimeout` fires at
 *   once if its delay is longer than about 24 days.
 * @throws RangeError if `unit` is out of range.
 *
 * @example
 * ```ts
 * import { renewalDelay } from 'leastwise/identity'
 *
 * const delayMs = renewalDelay({ notBefore: 0, notAfter: 3_600_000 }, 0, Math.random())
 * assert.ok(delayMs >= 1_800_000 && delayMs <= 2_880_000)
 * ```
 */
export function renewalDelay(validity: Validity, now: Now, unit: number): number {
  checkShape('the certificate', validity, 'notBefore', 'a result of parseCertificate, or { notBefore, notAfter }')
  const { notBefore, notAfter } = validity
  const nowMs = readNow({ now })
  checkUnit(unit, 'call renewalDelay(certificate, Date.now(), Math.random())')
  checkNumberType('notBefore', notBefore)
  checkComparableTime('notAfter', notAfter)
  checkComparableTime('now', nowMs)

  const lifetimeMs = notAfter - notBefore
  const dueAt = notBefore + lifetimeMs * (EARLIEST_PART + WINDOW_PART * unit)
  return Math.max(0, dueAt - nowMs)
}

/** The limit of the first pause after a failure, and the least time between two scheduled renewals, as in Swarm. */
export const RENEWAL_BASE_MS = 5000

/** The longest pause between two attempts, as in Docker Swarm. */
export const RENEWAL_CAP_MS = 3_600_000

/** A pause takes at most this fraction of the remaining lifetime, or `RENEWAL_BASE_MS` if that is longer. */
const REMAINING_PART = 1 / 8

interface RetryOptions {
  /** The number of consecutive failures so far, at least 1. */
  readonly failures: number
  /** The milliseconds until the certificate expires. It is negative after the expiry. */
  readonly remainingMs: number
  /** A random number in [0, 1), for the jitter. */
  readonly unit: number
}

const RETRY_OPTIONS: Rules<RetryOptions> = { failures: ANY_NUMBER, remainingMs: MILLISECONDS, unit: ANY_NUMBER }

/**
 * Returns how long to wait after a failed renewal: between half of a limit and that limit, which doubles with each
 * failure. The limit shrinks as the expiry comes near, so that several attempts fit in before it.
 */
export function retryDelay(options: RetryOptions): number {
  const { failures, remainingMs, unit } = readPureOptions('retryDelay', options, RETRY_OPTIONS)
  checkUnit(unit, 'give Math.random() as unit')
  if (!(failures >= 1)) throw new RangeError(`failures must be at least 1, got ${describeNumber(failures)}`)

  // After the expiry, only the doubling and the cap apply.
  const limitByExpiryMs = remainingMs > 0 ? Math.max(RENEWAL_BASE_MS, remainingMs * REMAINING_PART) : Infinity
  // The exponent stops at 10, because the base pause times 2 ** 10 already exceeds `RENEWAL_CAP_MS`.
  const backoffMs = RENEWAL_BASE_MS * 2 ** Math.min(failures - 1, 10)
  const limitMs = Math.min(RENEWAL_CAP_MS, limitByExpiryMs, backoffMs)
  return limitMs * (0.5 + 0.5 * unit)
}

function checkUnit(unit: number, remedy: string): void {
  if (!(unit >= 0 && unit < 1))
    throw new RangeError(`unit must be a random number in [0, 1), got ${describeNumber(unit)}; ${remedy}`)
}
