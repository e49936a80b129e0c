import type { Clock } from '../ports.ts'
import { type JoinedSignal, joinSignals } from './signals.ts'

/**
 * Returns a signal that aborts with `signal`, or after `ms` with a `TimeoutError`. Always dispose the result: this
 * stops the timer.
 */
export function createDeadline(signal: AbortSignal | undefined, ms: number, clock: Pick<Clock, 'sleep'>): JoinedSignal {
  const joined = joinSignals(signal)
  const timer = new AbortController()
  clock.sleep(ms, { signal: timer.signal }).then(
    () => joined.abort(new DOMException('the operation timed out', 'TimeoutError')),
    () => undefined,
  )
  return {
    signal: joined.signal,
    abort: joined.abort,
    [Symbol.dispose]: () => {
      timer.abort()
      joined[Symbol.dispose]()
    },
  }
}
