import { optional, type Rules, readPureOptions } from '@leastwise/base'
import { ANY_NUMBER, CLOCK, MILLISECONDS, SIGNAL } from '@leastwise/identity/certificate/option-rules.ts'
import { describeNumber } from '@leastwise/identity/describe-number.ts'
import type { Clock } from '@leastwise/identity/ports.ts'
import type { Schedule } from './schedule.ts'
import { sleepOrWake } from './sleep-or-wake.ts'

/**
 * The longest single sleep of {@link dueRenewals}. So due renewals are noticed within a minute after a machine was
 * suspended.
 */
export const MAX_SCHEDULE_SLEEP_MS = 60_000

/** The default maximum number of identities in one batch of {@link dueRenewals}. */
export const DEFAULT_BATCH_SIZE = 100

/**
 * The default minimum time between two batches of {@link dueRenewals}. With the default batch size, this allows 100
 * renewals a second.
 */
export const DEFAULT_BATCH_SPACING_MS = 1000

/** Options of {@link dueRenewals}. */
export interface DueOptions {
  readonly clock: Clock
  readonly signal: AbortSignal
  /** The maximum number of identities in a batch. The default is 100. */
  readonly batchSize?: number
  /** The minimum time between two batches in milliseconds. The default is 1 second. */
  readonly spacingMs?: number
}

const DUE_OPTIONS: Rules<DueOptions> = {
  clock: CLOCK,
  signal: SIGNAL,
  batchSize: optional(ANY_NUMBER),
  spacingMs: optional(MILLISECONDS),
}

/**
 * Yields batches of the ids in a schedule as their renewals become due, the earliest first. It yields at most
 * `batchSize` ids per `spacingMs`, even if a clock change or a suspension makes many due at once.
 *
 * Each entry is yielded once, and is removed from the schedule. Add it again after the renewal, or with a later time
 * after a failure. The function uses one timer at a time, of at most 1 minute. Only one call at a time may iterate over
 * a schedule.
 *
 * @returns Batches that are never empty. If the signal aborts, the iterator rejects with its reason.
 * @throws RangeError unless `batchSize` is an integer of 1 or more and `spacingMs` is 1 or more.
 */
export function dueRenewals(schedule: Schedule, options: DueOptions): AsyncGenerator<readonly number[], void, void> {
  return batchesOf(schedule, readPureOptions('dueRenewals', options, DUE_OPTIONS))
}

async function* batchesOf(schedule: Schedule, options: DueOptions): AsyncGenerator<readonly number[], void, void> {
  const { clock, signal, batchSize = DEFAULT_BATCH_SIZE, spacingMs = DEFAULT_BATCH_SPACING_MS } = options
  if (!Number.isSafeInteger(batchSize) || batchSize < 1)
    throw new RangeError(`batchSize must be a positive integer, got ${describeNumber(batchSize)}`)
  if (!(spacingMs >= 1)) throw new RangeError(`spacingMs must be at least 1, got ${describeNumber(spacingMs)}`)
  for (;;) {
    signal.throwIfAborted()
    const now = clock.now()
    const batch = schedule.take(now, batchSize)
    if (batch.length > 0) {
      yield batch
      // The time that the caller spends on the batch counts towards the pause. Setting the clock back cannot lengthen
      // the pause.
      const pause = Math.min(spacingMs, now + spacingMs - clock.now())
      if (pause > 0) await sleepOrWake(pause, { clock, signal })
      continue
    }
    const ms = Math.min(MAX_SCHEDULE_SLEEP_MS, (schedule.nextAt() ?? Infinity) - now)
    await sleepOrWake(ms, { clock, signal, wake: schedule.earlier })
  }
}
