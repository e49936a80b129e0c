import type { Clock } from '../ports.ts'
import { type JoinedSignal, joinSignals } from './signals.ts'

/** Returns a retryable `TimeoutError` with one of our codes, in place of the number 23 of a `DOMException`. */
export const timeoutError = (code: string, message: string): Error =>
  Object.defineProperties(new DOMException(message, 'TimeoutError'), {
    code: { value: code, enumerable: true },
    retryable: { value: true, enumerable: true },
  })

/**
 * Returns a signal that aborts with `signal`, or after `ms` with a `TimeoutError`. Always dispose the result: this
 * stops the timer.
 *
 * @param createTimeout - Makes the error of a timeout that reaches the application, which needs a code.
 */
export function createDeadline(
  signal: AbortSignal | undefined,
  ms: number,
  clock: Pick<Clock, 'sleep'>,
  createTimeout: () => Error = () => new DOMException('the operation timed out', 'TimeoutError'),
): JoinedSignal {
  const joined = joinSignals(signal)
  const timer = new AbortController()
  clock.sleep(ms, { signal: timer.signal }).then(
    () => joined.abort(createTimeout()),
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
