import { createBackoff } from '@leastwise/base'
import { createTrigger } from '@leastwise/membership/renewal/trigger.ts'
import { randomFraction } from '../../client/backoff.ts'
import type { Clock, RandomSource } from '../../ports.ts'

/** The pause before the first retry of a failed save, in milliseconds. It doubles with each failure. */
const FIRST_PAUSE_MS = 1000
/**
 * The longest pause between two retries of a save. When a full disk has space again, the save succeeds within a minute.
 */
export const MAX_PAUSE_MS = 60_000

/** Options of {@link createRetryingSaver}. */
export interface RetryingSaverOptions<T> {
  readonly save: (value: T) => Promise<void>
  readonly onFailure: (error: unknown, retryInMs: number) => void
  readonly clock: Clock
  readonly random: RandomSource
}

/** Saves a value from a manager, and retries after a failure. The manager may not send the value again soon. */
export interface RetryingSaver<T> {
  /**
   * Saves the value, which replaces any unsaved value. After a failure, {@link RetryingSaver.retryFailed} retries.
   * Never rejects.
   */
  readonly take: (value: T) => Promise<void>
  /** Discards the unsaved value. */
  readonly forget: () => void
  /** Retries failed saves until the signal aborts. */
  readonly retryFailed: (signal: AbortSignal) => Promise<void>
}

export function createRetryingSaver<T>({ save, onFailure, clock, random }: RetryingSaverOptions<T>): RetryingSaver<T> {
  let unsaved: { readonly value: T } | null = null
  const backoff = createBackoff({ firstMs: FIRST_PAUSE_MS, maxMs: MAX_PAUSE_MS })
  let retryInMs = 0
  // Saves run one at a time, so that an older value cannot overwrite a newer one.
  let tries: Promise<void> = Promise.resolve()
  const failed = createTrigger()

  const attempt = async (): Promise<void> => {
    const attempted = unsaved
    if (attempted === null) return
    try {
      await save(attempted.value)
      if (unsaved === attempted) unsaved = null
    } catch (error) {
      if (unsaved !== attempted) return
      retryInMs = backoff.next() * (1 - randomFraction(random) / 2)
      onFailure(error, retryInMs)
      failed.request()
    }
  }
  const queueAttempt = async (): Promise<void> => {
    tries = tries.then(attempt)
    await tries
  }

  return {
    take: async (value) => {
      unsaved = { value }
      backoff.reset()
      await queueAttempt()
    },
    forget: () => {
      unsaved = null
    },
    retryFailed: async (signal) => {
      for (;;) {
        await failed.wake({ signal })
        await clock.sleep(retryInMs, { signal })
        await queueAttempt()
      }
    },
  }
}
