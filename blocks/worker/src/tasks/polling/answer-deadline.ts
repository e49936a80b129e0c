// The time limit of one poll. A large response on a slow link gets more time, but a server that only trickles does not.
//
// The time passes in periods of `ASK_TIMEOUT_MS`. Another period follows only if enough bytes have arrived in the last
// one. A heartbeat is the server's sign that nothing has changed, and that the poll stays open.

import { type Clock, type JoinedSignal, joinSignals, timeoutError } from '@leastwise/base'

// Limit: time for `ask` of `receiveSecrets`. Beyond it: it asks again. Without `ask`, a response that has grown by 64
// KiB gets that time again, for up to 15 minutes.
export const ASK_TIMEOUT_MS = 30_000
const MIN_BYTES_IN_PERIOD = 64 * 1024
/** That is 15 minutes in all. The largest response, with all values of a server, takes 12 minutes at 1 Mbit/s. */
const MAX_PERIODS = 30

export interface AnswerDeadline extends JoinedSignal {
  /** Returns false after the eviction of the worker, or of a server that it has called. */
  readonly isStillWanted: () => boolean
  /** Gives the time of a new poll. Call it for each heartbeat. */
  readonly restart: () => void
  /** Call it with the size of each part of the response. */
  readonly onBytes: (count: number) => void
}

/** @param isStillWanted - Returns false after an eviction, which must not wait for a slow response. */
export function createAnswerDeadline(signal: AbortSignal, clock: Clock, isStillWanted: () => boolean): AnswerDeadline {
  const deadline = joinSignals(signal)
  let timer = new AbortController()
  let periodCount = 0
  let bytesInPeriod = 0

  const beginPeriod = (): void => {
    periodCount += 1
    bytesInPeriod = 0
    clock.sleep(ASK_TIMEOUT_MS, { signal: timer.signal }).then(endPeriod, () => undefined)
  }
  const endPeriod = (): void => {
    const getsMoreTime = bytesInPeriod >= MIN_BYTES_IN_PERIOD && periodCount < MAX_PERIODS && isStillWanted()
    if (getsMoreTime) beginPeriod()
    else
      deadline.abort(timeoutError('MANAGER_UNREACHABLE', 'the operation timed out; check the server and the network'))
  }
  beginPeriod()
  return {
    ...deadline,
    isStillWanted,
    restart: () => {
      timer.abort()
      timer = new AbortController()
      periodCount = 0
      beginPeriod()
    },
    onBytes: (count) => {
      bytesInPeriod += count
    },
    [Symbol.dispose]: () => {
      timer.abort()
      deadline[Symbol.dispose]()
    },
  }
}
