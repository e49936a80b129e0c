// Lets only one `receiveSecrets` run for each identity. Two would both get each grant, and run each task twice.

import { SecretsError } from '@leastwise/secrets/errors.ts'
import { keyOfIdentity } from '../read-identity-link.ts'
import type { ReceiveOptions } from '../receive-options.ts'

/** The last call for each identity, until that call ends. */
const receivers = /* @__PURE__ */ new WeakMap<object, Pick<ReceiveOptions, 'signal'>>()

/**
 * Reserves the identity until the result is disposed. A call whose signal has aborted starts no further task, so the
 * next call need not wait for its end.
 *
 * @throws SecretsError `ALREADY_RUNNING`
 */
export function reserveIdentity(options: ReceiveOptions): Disposable {
  const key = keyOfIdentity(options.identity)
  const earlierReceiver = receivers.get(key)
  if (earlierReceiver !== undefined && earlierReceiver.signal?.aborted !== true)
    throw new SecretsError(
      'ALREADY_RUNNING',
      'receiveSecrets already runs with this identity, and a second call would run each task twice; call it once, or abort the signal of the first call',
    )
  receivers.set(key, options)
  return {
    [Symbol.dispose]: () => {
      if (receivers.get(key) === options) receivers.delete(key)
    },
  }
}
