// Tells the application of each renewal and of each failure. Without a listener, a failure becomes a warning.

import { asError, type Clock, errorCodeOf } from '@leastwise/base'
import { emitWarning, warnOfError } from '@leastwise/base/node/warning.ts'
import type { IdentityOptions } from '../identity/identity-types.ts'

export interface RenewalListeners {
  readonly onRenewed?: IdentityOptions['onRenewed'] | undefined
  readonly onRenewalFailed?: IdentityOptions['onRenewalFailed'] | undefined
}

/**
 * Takes only own fields of the options, because a method of the application's class would be called without its `this`.
 */
export function listenersIn(options: RenewalListeners): RenewalListeners {
  const { onRenewed, onRenewalFailed } = { ...options }
  return { onRenewed, onRenewalFailed }
}

/** Calls a listener of the application. A listener that throws or rejects must not stop the renewals. */
export function tell<Value>(listener: ((value: Value) => unknown) | undefined, value: Value): void {
  Promise.resolve(value)
    .then(listener)
    .catch((error: unknown) => warnOfError(error, 'LEASTWISE_LISTENER_FAILED'))
}

/** An expired node tries several times a minute. So the same warning is repeated only after this time. */
const REPEAT_WARNING_MS = 3_600_000

function createWarning(clock: Clock, subject: string): (error: Error) => void {
  let lastWarning = { message: '', at: 0 }
  return (error) => {
    const { message } = error
    const isRepeated = message === lastWarning.message && Math.abs(clock.now() - lastWarning.at) < REPEAT_WARNING_MS
    if (isRepeated && errorCodeOf(error) === 'IDENTITY_EXPIRED') return
    lastWarning = { message, at: clock.now() }
    emitWarning(`the ${subject} was not renewed, and will be tried again: ${message}`, {
      code: 'LEASTWISE_RENEWAL_FAILED',
    })
  }
}

/** Returns a function that brings a failed renewal to the application, until the identity is closed. */
export function createReport(
  listeners: RenewalListeners,
  clock: Clock,
  closed: AbortSignal,
  subject: string,
): (error: unknown) => void {
  const { onRenewalFailed = createWarning(clock, subject) } = listeners
  return (error) => tell(closed.aborted ? undefined : onRenewalFailed, asError(error))
}
