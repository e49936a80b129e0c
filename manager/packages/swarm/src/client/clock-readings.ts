import { type ClockSkew, measureSkew } from '@leastwise/membership/renewal/skew.ts'
import type { Clock } from '../ports.ts'
import { createStepDetector } from '../step-detector.ts'

/**
 * The longest round trip for which a measurement of the manager's clock counts as exact. After a slower answer, the
 * next heartbeat asks for the time again.
 */
const MAX_ROUND_TRIP_FOR_EXACT_CLOCK_MS = 100
/**
 * If the measured pause between heartbeats differs this much from the planned pause, the clock was changed or the
 * machine was suspended.
 */
const CLOCK_JUMP_THRESHOLD_MS = 1000
/** Clocks drift, so the manager's clock is measured again after this many heartbeats. */
const HEARTBEATS_PER_CLOCK_READING = 60

/**
 * Asks for the manager's time in some heartbeats of a session. For the other heartbeats, the manager can reuse its
 * cached answer.
 */
export interface ManagerClockSampler {
  /**
   * Call this function before each heartbeat, with the planned pause. Returns whether the heartbeat should ask for the
   * manager's time.
   */
  readonly begin: (pauseMs: number) => boolean
  /** Call this function after each heartbeat, with the manager's time if the answer contains one. */
  readonly end: (timeMs: bigint | undefined) => void
}

export function createManagerClockSampler(
  clock: Pick<Clock, 'monotonic' | 'now'>,
  onReading: (skew: ClockSkew | null) => void,
  isWanted: () => boolean = () => false,
): ManagerClockSampler {
  let [askedAt, answeredAt, beatsLeft] = [0, 0, 0]
  const detectStep = createStepDetector(clock)
  return {
    begin: (pauseMs) => {
      if (detectStep() !== 0) beatsLeft = 0
      askedAt = clock.now()
      if (isWanted() || Math.abs(askedAt - answeredAt - pauseMs) > CLOCK_JUMP_THRESHOLD_MS) beatsLeft = 0
      return beatsLeft === 0
    },
    end: (timeMs) => {
      answeredAt = clock.now()
      // A step of the local clock between the question and the answer spoils the measurement.
      if (detectStep() !== 0) {
        beatsLeft = 0
        return
      }
      const isExact = answeredAt >= askedAt && answeredAt - askedAt <= MAX_ROUND_TRIP_FOR_EXACT_CLOCK_MS
      if (beatsLeft > 0) {
        beatsLeft = Math.abs(answeredAt - askedAt) > CLOCK_JUMP_THRESHOLD_MS ? 0 : beatsLeft - 1
        return
      }
      beatsLeft = isExact ? HEARTBEATS_PER_CLOCK_READING : 0
      const skew =
        timeMs === undefined ? null : measureSkew({ askedAt, answeredAt, saidAt: Number(timeMs), toleranceMs: 1 })
      if (skew !== null || timeMs === undefined) onReading(skew)
    },
  }
}
