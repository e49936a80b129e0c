import { asError } from '@leastwise/base'
import { IdentityError } from '../../errors.ts'
import type { Clock } from '../../ports.ts'
import { renewals } from '../../renewal/renewal.ts'
import { createTrigger } from '../../renewal/trigger.ts'
import type { Credentials } from './credentials.ts'
import type { IdentityOptions } from './identity-types.ts'

export interface IdentityRenewer {
  readonly renewNow: () => Promise<void>
  /** Stops the renewals, and resolves when no renewal is running. */
  readonly stop: () => Promise<void>
}

/** The next attempt, which a caller of `renewNow` waits for. */
interface Awaited {
  readonly promise: Promise<void>
  readonly settle: (error: Error | null) => void
}

function createAwaited(): Awaited {
  let settle: Awaited['settle'] = () => undefined
  const promise = new Promise<void>((resolve, reject) => {
    settle = (error) => (error === null ? resolve() : reject(error))
  })
  // The caller may ignore the promise.
  promise.catch(() => undefined)
  return { promise, settle }
}

/** Calls a listener of the host. A listener that throws or rejects must not stop the renewals. */
function tell<Value>(listener: ((value: Value) => unknown) | undefined, value: Value): void {
  Promise.resolve(value)
    .then(listener)
    .catch((error: unknown) => process.emitWarning(asError(error)))
}

const warn = (error: Error): void =>
  process.emitWarning(`the certificate was not renewed, and will be tried again: ${error.message}`)

/** Starts a background loop that calls `renew` before the certificate expires, and whenever `renewNow` is called. */
export function startRenewer(
  first: Credentials,
  renew: (signal: AbortSignal) => Promise<Credentials>,
  clock: Clock,
  { onRenewed, onRenewalFailed = warn }: IdentityOptions,
): IdentityRenewer {
  const control = new AbortController()
  const { signal } = control
  const trigger = createTrigger()
  let next: Awaited | null = null

  const attempt = async (): Promise<Credentials> => {
    const awaited = next
    next = null
    try {
      const renewed = await renew(signal)
      tell(onRenewed, renewed.certificateChain)
      awaited?.settle(null)
      return renewed
    } catch (error) {
      if (!signal.aborted) tell(onRenewalFailed, asError(error))
      awaited?.settle(asError(error))
      throw error
    }
  }
  const run = async (): Promise<void> => {
    const schedule = renewals(first, { renew: attempt, clock, signal, jitter: Math.random, wake: trigger.wake })
    for (;;) await schedule.next()
  }
  const running = run().catch((error: unknown) => {
    if (!signal.aborted) tell(onRenewalFailed, asError(error))
  })

  return {
    // This function is not async, because its own promise would be an unhandled rejection if the caller ignores it.
    renewNow: () => {
      next ??= createAwaited()
      if (signal.aborted) next.settle(asError(signal.reason))
      trigger.request()
      return next.promise
    },
    stop: async () => {
      const closed = new IdentityError('ALREADY_CLOSED', 'the identity was closed; open it again')
      control.abort(closed)
      await running
      next?.settle(closed)
    },
  }
}
