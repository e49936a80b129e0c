import { type Clock, createDeadline, createNotifier, readMonotonic } from '@leastwise/base'
import { ClusterError } from '@leastwise/contract'
import { type ClockSkew, certainSkewMs } from '@leastwise/membership/renewal/skew.ts'
import { type HeldTicket, isTimeTicket, type SignerClock } from '@leastwise/peer'
import { createStepDetector } from '@leastwise/swarm/step-detector.ts'

/** How long a node that has just started waits for the manager's time. */
const MANAGER_TIME_TIMEOUT_MS = 5000
// Limit: wait of the first `http.fetch` for a silent manager's time. Beyond it: the node's clock is used.
const FIRST_FETCH_TIMEOUT_MS = 1000
/** After this many failed attempts to reach a manager, a node that has just started signs by its own clock. */
const MAX_AWAITED_ATTEMPTS = 3
/** How long a running node waits for the next reading. It comes with the next heartbeat. */
const NEXT_READING_TIMEOUT_MS = 6000
/** Responses make a node wait for a reading at most this often, because their header `Date` may always be wrong. */
const DOUBT_SPACING_MS = 30_000

/** A node's estimate of the manager's time. The node's own clock may be wrong, and may be set at any time. */
export interface ManagerSyncedClock extends Clock, Required<Pick<SignerClock, 'readyToSign' | 'settled' | 'ticket'>> {
  /** Records a measurement of the manager's clock. Null means that the manager does not report its time. */
  readonly measure: (skew: ClockSkew | null) => void
  /** Records a failed attempt to reach a manager. */
  readonly noteFailure: () => void
  /** Records a time ticket of the manager, which has just arrived. */
  readonly takeTicket: (ticket: string) => void
  /** Whether a proof was made or checked since the last measurement. */
  readonly isInUse: () => boolean
  /** Whether a manager has answered since the node's start. Until then, `now` returns the node's local time. */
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
  const createdAt = readMonotonic(clock)
  const detectStep = createStepDetector(clock)
  const measured = createNotifier()
  /** How far the manager's clock is ahead of the local one. */
  let held: ClockSkew | null = null
  let ticket: HeldTicket | null = null
  /** True from the start, and from each doubt, until the next measurement. */
  let isAwaited = !trustsLocalClock
  let waiting: Promise<void> | null = null
  let isInUse = false
  let doubtedAt = -Infinity
  let failureCount = 0
  const unreachable = createNotifier()
  /** The waits of signers for the first measurement, by `isBlind`. */
  const firstWaits = new Map<boolean, Promise<void>>()

  const doubt = (): void => {
    if (!isAwaited) waiting = null
    isAwaited = true
  }
  const followStep = (): void => {
    const stepMs = detectStep()
    if (stepMs === 0 || held === null) return
    if (!trustsLocalClock) doubt()
    // The manager's time stays on the monotonic clock. But a suspension also looks like a step forward. So such a step
    // counts as time that has passed, unless it brings the local clock nearer to the manager's.
    if (stepMs < 0 || stepMs < 2 * held.leastMs) held = { leastMs: held.leastMs - stepMs, mostMs: held.mostMs - stepMs }
  }
  const now = (): number => {
    followStep()
    return clock.now() + (held?.leastMs ?? 0)
  }
  const wait = async (): Promise<void> => {
    using deadline = createDeadline(life, held === null ? MANAGER_TIME_TIMEOUT_MS : NEXT_READING_TIMEOUT_MS, clock)
    await measured.wait(deadline.signal)
  }
  const settled: ManagerSyncedClock['settled'] = async (isDoubted = false) => {
    isInUse = true
    followStep()
    if (isDoubted && readMonotonic(clock) - doubtedAt >= DOUBT_SPACING_MS) {
      doubtedAt = readMonotonic(clock)
      doubt()
    }
    if (isAwaited) await (waiting ??= wait())
  }
  const waitForFirstReading = async (timeoutMs: number): Promise<void> => {
    using deadline = createDeadline(life, timeoutMs, clock)
    await Promise.race([settled(), unreachable.wait(deadline.signal)])
  }
  const readyToSign: ManagerSyncedClock['readyToSign'] = (isBlind) => {
    isInUse = true
    followStep()
    if (!isAwaited) return null
    if (held !== null) return settled()
    if (failureCount >= MAX_AWAITED_ATTEMPTS) return null
    const first =
      firstWaits.get(isBlind) ?? waitForFirstReading(isBlind ? MANAGER_TIME_TIMEOUT_MS : FIRST_FETCH_TIMEOUT_MS)
    firstWaits.set(isBlind, first)
    return first
  }

  return {
    now,
    ...(clock.monotonic === undefined ? {} : { monotonic: clock.monotonic }),
    sleep: clock.sleep,
    settled,
    readyToSign,
    noteFailure: () => {
      failureCount += 1
      if (failureCount === MAX_AWAITED_ATTEMPTS) unreachable.notify()
    },
    ticket: () => ticket,
    takeTicket: (given) => {
      if (isTimeTicket(given)) ticket = { ticket: given, arrivedAt: readMonotonic(clock) }
    },
    isInUse: () => isInUse,
    isMeasured: () => held !== null,
    measure: (skew) => {
      followStep()
      // If the measured range includes zero skew, the local clock is used, because it is more exact than the
      // measurement. Otherwise the current time uses the lower bound of the skew, and the start time uses the upper
      // bound. With these bounds, no proof is accepted twice. A slow answer does not replace a more exact one.
      const isHeldBetter = held !== null && skew !== null && skew.leastMs <= held.leastMs && held.mostMs <= skew.mostMs
      if (!isHeldBetter) held = skew === null || certainSkewMs(skew) === 0 ? { leastMs: 0, mostMs: 0 } : skew
      isAwaited = false
      isInUse = false
      measured.notify()
    },
    startedAt: async () => {
      // A verifier does not wait after a step of its clock, because a signer can date its proof by a ticket.
      if (held === null && !trustsLocalClock) await settled()
      isInUse = true
      followStep()
      if (held !== null || trustsLocalClock)
        return Math.floor(clock.now() + (held?.mostMs ?? 0) - (readMonotonic(clock) - createdAt))
      throw new ClusterError(
        'PROOF_TIME_UNKNOWN',
        'this node has not reached a manager since its start, so it cannot date a proof; see that a manager runs',
      )
    },
  }
}
