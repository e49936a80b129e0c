// Notices a store that can be read, but refuses writes. Such a store may be a standby: a replica that gets no more
// records, and so lacks later evictions.
//
// After a failed write, the CA's state therefore counts as stale, and `currentUntil` says since when. The server trusts
// a stale state as long as an eviction list lasts, which is one day. After that day, it refuses all peers.
// A new record of any process proves that the store is alive, and makes the state current again.

import type { Clock } from '@leastwise/base'
import { type CaState, latestRecordedTime } from './ca-events.ts'
import { STORE_TIME_EVERY_MS } from './ca-time.ts'

export interface StandbyWatch {
  /** Returns the time from which the state would count as stale if a write failed now. It may be in the past. */
  readonly staleSince: () => number
  readonly noteFailedWrite: () => void
  /** Forgets the failed write. Call it when the store has proven to be the primary. */
  readonly clear: () => void
  /** Whether a write has failed since the last `clear`. The caller then retries, even if a new record has arrived. */
  readonly isStuck: () => boolean
  /** Returns the time until which the state was current, or `Infinity` if nothing speaks against it. */
  readonly currentUntil: () => number
}

/** Returns when the next record was due: one interval after the latest time that this state mentions. */
function nextRecordDue(state: CaState): number {
  // A running CA stores its time regularly: the trusted time, and the lead of its clock over that.
  const storedClockTime = state.storedTime + (state.lead?.ms ?? 0)
  // `listNumber` also serves as a time, because each start of the CA raises it to the clock's time in milliseconds.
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
    // No record has arrived in this run, so the store may have been stale before the start. The time then counts from
    // the first missing record. Otherwise each restart would give a stale standby another day.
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
