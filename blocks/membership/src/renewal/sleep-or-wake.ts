// The pause of a background loop, such as that of the renewals. Urgent work can end it early.

import type { Clock } from '@leastwise/identity/ports.ts'

/** Options of {@link sleepOrWake}. */
export interface SleepOptions {
  readonly clock: Clock
  readonly signal: AbortSignal
  /** Ends the sleep early when it resolves. */
  readonly wake?: ((options: { readonly signal: AbortSignal }) => Promise<void>) | undefined
}

/** Why a sleep ended: `wake` resolved, or the time was over. */
export type Woken = 'woken' | 'slept'

/**
 * Sleeps for `ms`, or until `wake` resolves. The other wait is then cancelled, so no timer or waiter is left behind.
 */
export async function sleepOrWake(ms: number, { clock, signal, wake }: SleepOptions): Promise<Woken> {
  signal.throwIfAborted()
  const bothWaits = new AbortController()
  const stop = (): void => {
    bothWaits.abort(signal.reason)
  }
  signal.addEventListener('abort', stop, { once: true })
  const slept = clock.sleep(ms, { signal: bothWaits.signal }).then((): Woken => 'slept')
  try {
    if (wake === undefined) return await slept
    return await Promise.race([slept, wake({ signal: bothWaits.signal }).then((): Woken => 'woken')])
  } finally {
    signal.removeEventListener('abort', stop)
    bothWaits.abort()
  }
}
