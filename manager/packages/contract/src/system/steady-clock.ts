import type { Clock } from '@leastwise/base'

/** A clock that can declare that it never jumps. */
export interface SteadyClock extends Clock {
  /**
   * True if the time is never changed externally and the process is never suspended, as in a testbed. A sleep may still
   * take longer than requested.
   */
  readonly isSteady?: boolean
}

/**
 * Sleeps, and returns a lower bound for how long the process was running (not suspended) during the sleep. With a
 * steady clock this is the measured time, and otherwise `ms`.
 */
export async function sleepAndMeasure(clock: SteadyClock, ms: number, signal: AbortSignal): Promise<number> {
  const before = clock.now()
  await clock.sleep(ms, { signal })
  return clock.isSteady === true ? clock.now() - before : ms
}
