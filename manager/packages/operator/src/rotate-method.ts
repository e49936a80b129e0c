import { type Clock, copyArgument, joinSignals } from '@leastwise/base'
import { systemRandom } from '@leastwise/base/node/crypto.ts'
import {
  checkArgument,
  inspectSecret,
  type OperationCaller,
  type Place,
  type RotateSecret,
  type SecretMethods,
  validateOptions,
} from '@leastwise/contract'
import { createId } from '@leastwise/tokens/id.ts'
import { createSecretRotationCalls, rotateSecret } from './rotate-secret.ts'

/** Returns the method `secrets.rotate`. */
export const createSecretRotateMethod =
  (
    caller: Pick<OperationCaller<Place>, 'call' | 'follow'>,
    { clock, closed }: { readonly clock: Clock; readonly closed: AbortSignal },
  ): SecretMethods['rotate'] =>
  async <Value extends string | Uint8Array>(secret: string, options: RotateSecret<Value>) => {
    checkArgument('secrets.rotate', 'secret', secret, 'a name or id')
    const {
      change,
      value = createId(systemRandom) as string as Value,
      unfinished = null,
      signal = closed,
    } = validateOptions('secrets.rotate', copyArgument(options), {
      change: 'a function?',
      signal: 'an AbortSignal?',
      unfinished: "'continue' or 'back'?",
      value: 'a string or bytes?',
    })
    if (unfinished === null) checkArgument('secrets.rotate', 'change', change, 'a function')
    using joined = joinSignals(closed, signal)
    const until = joined.signal
    const steps = rotateSecret(createSecretRotationCalls(secret, caller), {
      unfinished,
      clock,
      signal: until,
      prepare: async () => {
        checkArgument('secrets.rotate', 'change', change, 'a function')
        return await Promise.resolve({
          value,
          change: async () => {
            await change?.({ next: value, signal: until })
          },
        })
      },
    })
    for (;;) {
      const step = await steps.next()
      if (step.done === true) return { ...(await caller.call(inspectSecret, { secret })), rotation: step.value }
    }
  }
