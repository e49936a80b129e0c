import { type Clock, createDeadline, createNotifier } from '@leastwise/base'
import { ClusterError } from '@leastwise/contract'
import { type ClockSkew, certainSkewMs } from '@leastwise/identity'

/** How long a node that has just started waits for the manager's time. */
const MANAGER_TIME_TIMEOUT_MS = 5000

/** A node's estimate of the manager's time. The node's own clock may be wrong. */
export interface ManagerSyncedClock extends Clock {
  /** Records a measurement of the manager's clock. Null means that the manager does not report its time. */
  readonly measure: (skew: ClockSkew | null) => void
  /**
   * Resolves after the first measurement of the manager's clock, or after a timeout. Until the first measurement, `now`
   * returns the node's local time.
   */
  readonly settled: () => Promise<void>
  /** Whether a manager has answered since the node's start. */
  readonly isMeasured: () => boolean
  /** Returns when the node started, by the manager's clock. @throws ClusterError `PROOF_TIME_UNKNOWN` */
  readonly startedAt: () => Promise<number>
}

/**
 * @param life - Aborts when the node ends.
 * @param trustsLocalClock - Uses the local clock until a manager has answered, and never waits for that answer.
 */
export function createManagerSyncedClock(
  clock: Clock,
  life: AbortSignal,
  trustsLocalClock = false,
): ManagerSyncedClock {
  // The monotonic clock is used, since the system clock is often corrected soon after a machine starts.
  const createdAt = performance.now()
  const measured = createNotifier()
  let offsetMs = 0
  let startedAt: number | null = null
  let waiting: Promise<void> | null = null

  const wait = async (): Promise<void> => {
    using deadline = createDeadline(life, MANAGER_TIME_TIMEOUT_MS, clock)
    await measured.wait(deadline.signal)
  }
  const settled = async (): Promise<void> => {
    if (startedAt === null && !trustsLocalClock) await (waiting ??= wait())
  }

  return {
    now: () => clock.now() + offsetMs,
    sleep: clock.sleep,
    settled,
    isMeasured: () => startedAt !== null,
    measure: (skew) => {
      // If the measured range includes zero skew, the local clock is used, because it is more exact than the
      // measurement. Otherwise the current time uses the lower bound of the skew, and the start time uses the upper
      // bound. With these bounds, no proof is accepted twice.
      const { leastMs, mostMs } = skew === null || certainSkewMs(skew) === 0 ? { leastMs: 0, mostMs: 0 } : skew
      offsetMs = leastMs
      startedAt ??= Math.floor(clock.now() + mostMs - (performance.now() - createdAt))
      measured.notify()
    },
    startedAt: async () => {
      await settled()
      if (startedAt !== null) return startedAt
      if (trustsLocalClock) return Math.floor(clock.now() - (performance.now() - createdAt))
      throw new ClusterError(
        'PROOF_TIME_UNKNOWN',
        'this node has not reached a manager since its start, so it cannot date a proof; see that a manager runs',
      )
    },
  }
}
