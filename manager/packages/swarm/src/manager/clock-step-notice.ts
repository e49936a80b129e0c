import type { Clock } from '../ports.ts'
import { createStepDetector } from '../step-detector.ts'

/** A node reads the manager's clock again after a heartbeat whose answer has taken over a second. */
export const CLOCK_STEP_NOTICE_DELAY_MS = 1200

/**
 * Returns a function to call for each heartbeat. It returns true once for each session that has not got the time since
 * the manager's clock was set. The answer must then be delayed, so that the node reads the clock again.
 */
export function createClockStepNotice(clock: Clock): (session: object, getsTime: boolean) => boolean {
  const detectStep = createStepDetector(clock)
  let informed: WeakSet<object> | null = null
  return (session, getsTime) => {
    if (detectStep() !== 0) informed = new WeakSet()
    if (informed === null || informed.has(session)) return false
    informed.add(session)
    return !getsTime
  }
}
