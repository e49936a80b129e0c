import type { Clock } from '@leastwise/identity'

/** A clock that can declare that it never jumps. */
export interface SteadyClock extends Clock {
  /**
   * True if the time is never changed from outside and the process is never paused, as in a testbed. A sleep may still
   * end late.
   */
  readonly isSteady?: boolean
}

/** Sleeps, and returns how long the process has certainly been running meanwhile. */
export async function sleepAndMeasure(clock: SteadyClock, ms: number, signal: AbortSignal): Promise<number> {
  const before = clock.now()
  await clock.sleep(ms, { signal })
  return clock.isSteady === true ? clock.now() - before : ms
}
