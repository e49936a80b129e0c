import type { Clock } from '@leastwise/base'

/** A smaller difference between the two clocks is not reported until it has added up. */
const SMALLEST_STEP_MS = 250

/**
 * Returns a function that tells how far the time was set since the last step that it has reported, or 0. A step back is
 * negative. A suspension of the machine looks like a step forward.
 */
export function createStepDetector({ now, monotonic }: Pick<Clock, 'monotonic' | 'now'>): () => number {
  if (monotonic === undefined) return () => 0
  const readGap = (): number => now() - monotonic()
  let gap = Math.max(readGap(), readGap())
  return () => {
    if (Math.abs(readGap() - gap) < SMALLEST_STEP_MS) return 0
    // The clocks are read again, because the process may have been stalled between the two readings.
    const stepMs = Math.round(readGap() - gap)
    if (Math.abs(stepMs) < SMALLEST_STEP_MS) return 0
    gap += stepMs
    return stepMs
  }
}
