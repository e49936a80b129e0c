// Notices a store that can be read, but refuses writes. It may be a standby that gets no more records, and so lacks
// evictions. The state then counts as current only until the first failed write, and the server refuses all peers a day
// later. A new record of any process ends that suspicion.

import type { Clock } from '@leastwise/base'
import { type CaState, latestRecordedTime } from './ca-events.ts'
import { STORE_TIME_EVERY_MS } from './ca-time.ts'

export interface StandbyWatch {
  /** Returns since when the state would be stale, if a write failed now. */
  readonly staleSince: () => number
  readonly noteFailedWrite: () => void
  /** Call it when the store has proven to be the primary. */
  readonly clear: () => void
  /** Whether a write has failed since the last `clear`. */
  readonly isStuck: () => boolean
  /** Returns the time until which the state was current, or `Infinity` if nothing speaks against it. */
  readonly currentUntil: () => number
}

/** Returns when a running CA would have added a record to this state. */
function nextRecordDue(state: CaState): number {
  // A running CA stores its time regularly: the trusted time, and the lead of its clock over that.
  const storedClockTime = state.storedTime + (state.lead?.ms ?? 0)
  // Each start raises `listNumber` to its time.
  return Math.max(storedClockTime, state.listNumber, latestRecordedTime(state)) + STORE_TIME_EVERY_MS
}

export function watchForStandby(clock: Pick<Clock, 'now'>, readState: () => CaState): StandbyWatch {
  // This set only tells whether the state is still that of the start. It is weak, because a state may be large.
  const stateAtStart = new WeakSet([readState()])
  // The first failed write, and the state at that time. Each new record replaces the state object.
  let firstFailure: { readonly state: CaState; readonly at: number } | null = null
  const staleSince = (): number => {
    // A record has arrived since the start, so the store was alive in this run.
    if (!stateAtStart.has(readState())) return clock.now()
    // A restart must not give a stale standby another day.
    return Math.min(clock.now(), nextRecordDue(readState()))
  }
  return {
    staleSince,
    noteFailedWrite: () => {
      if (firstFailure?.state !== readState()) firstFailure = { state: readState(), at: staleSince() }
    },
    clear: () => {
      firstFailure = null
    },
    isStuck: () => firstFailure !== null,
    currentUntil: () => (firstFailure?.state === readState() ? firstFailure.at : Infinity),
  }
}
