import { createNotifier, type Notifier, readMonotonic } from '@leastwise/base'
import type { SteadyClock } from '@leastwise/contract'
import { LIST_PRECISION_MS } from '../../state/restores/restore-marks.ts'

const TICK_MS = 1000
/** A longer time between two ticks is a pause. */
const PAUSE_MS = 3000
// Limit: pause of a manager that counts as a start. Beyond it: a shorter one counts only for its own time.
const START_MS = 10_000
/** A machine that has returned to a snapshot runs with the snapshot's time, until NTP corrects its clock. */
// Limit: time before a long pause or a jump of the clock, whose reported removals suspend.
// Beyond it: an older removal is only named.
const UNCORRECTED_MS = 3_600_000
const MAX_KEPT_PAUSES = 100

interface Span {
  readonly from: number
  readonly to: number
}

const withSpan = (spans: readonly Span[], span: Span): readonly Span[] => [...spans.slice(1 - MAX_KEPT_PAUSES), span]

/**
 * Knows when this manager did not run. Another copy of it may have run meanwhile. A virtual machine that returns to a
 * snapshot with memory does not start, and sees only a pause or a jump of its clock. So both count as a start.
 */
export interface ManagerStarts {
  /** Rises at each pause and each jump. */
  readonly count: () => number
  /** The time of the last start. */
  readonly lastAt: () => number
  /** The time since the last start, by a clock that never jumps. */
  readonly uptimeMs: () => number
  /**
   * Whether this time of an eviction list is before the start of the process, or at a pause or a jump. A sleep or a step
   * of NTP does not explain an older removal.
   */
  readonly hasMissed: (at: number) => boolean
  /** Notifies when the clock has jumped forward. */
  readonly jumped: Notifier
  /** Watches the clock until the signal aborts. */
  readonly run: (signal: AbortSignal) => Promise<void>
}

export function watchManagerStarts(clock: SteadyClock): ManagerStarts {
  const read = () => ({ at: clock.now(), monotonic: readMonotonic(clock) })
  const jumped = createNotifier()
  let [start, count] = [read(), 0]
  let seen = start
  let firstAt = start.at
  // A loaded machine has many short pauses, which must not push the long ones out.
  let [pauses, gaps]: [readonly Span[], readonly Span[]] = [[], []]
  /** Each answer looks first, because a request can come before the first tick after a pause. */
  const look = (): typeof start => {
    const [before, now] = [seen, read()]
    seen = now
    const gapMs = now.at - before.at
    if (clock.isSteady === true || Math.abs(gapMs) <= PAUSE_MS) return start
    count += 1
    const isJump = gapMs - (now.monotonic - before.monotonic) > PAUSE_MS
    if (isJump || gapMs >= START_MS || gapMs < 0) {
      start = now
      firstAt = Math.min(firstAt, now.at)
      gaps = withSpan(gaps, { from: Math.min(before.at, now.at) - UNCORRECTED_MS, to: now.at })
    } else pauses = withSpan(pauses, { from: before.at, to: now.at })
    if (isJump) jumped.notify()
    return start
  }
  return {
    count: () => {
      look()
      return count
    },
    lastAt: () => look().at,
    uptimeMs: () => {
      const { monotonic } = look()
      return seen.monotonic - monotonic
    },
    hasMissed: (at) => {
      look()
      const covers = ({ from, to }: Span): boolean => at + LIST_PRECISION_MS > from && at < to
      return at < firstAt || gaps.some(covers) || pauses.some(covers)
    },
    jumped,
    run: async (signal) => {
      while (clock.isSteady !== true) {
        await clock.sleep(TICK_MS, { signal })
        look()
      }
    },
  }
}
