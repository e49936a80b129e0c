import type { Clock } from '@leastwise/identity'
import { createId } from '@leastwise/tokens'
import { systemRandom } from '@leastwise/tokens/node'
import type { OperatorRequest, Parts } from '../contract/operator-request.ts'
import { type RotationEnd, rotateSecret, rotationCalls } from '../operator/rotate-secret.ts'
import { checkArgument, knownOptions } from '../system/options.ts'
import { requestOf } from './request-here.ts'

/**
 * How a secret is rotated.
 *
 * A rotation that goes back keeps that direction: another `back` waits again, and `continue` ends it with the old
 * value. The manager's log holds step and direction, so you can repeat a command that was killed, also at another
 * manager. `rotation.value` of the answer says which value tasks have, `new` or `former`. The command prints it in its
 * last line. If its standard input stays open, the command says after two seconds that it waits.
 */
export interface RotateSecret<Value extends string | Uint8Array = string> {
  /** Makes the new value valid at its source, beside the former one. Needed until the rotation has switched; called again if it continues before that. */
  readonly change?: (news: { readonly next: Value; readonly signal: AbortSignal }) => Promise<void>
  /** 25 letters and digits are drawn unless given. */
  readonly value?: Value
  /** What to do with a rotation that has stopped. `continue` keeps its direction, also after `back`. */
  readonly unfinished?: 'back' | 'continue'
  readonly signal?: AbortSignal
}

/** Rotates a secret of the manager in this process. */
export async function rotateHere<Value extends string | Uint8Array>(
  secret: string,
  options: RotateSecret<Value>,
  {
    ask,
    clock,
    closed,
  }: {
    readonly ask: (path: string, request: OperatorRequest) => Promise<unknown>
    readonly clock: Clock
    readonly closed: AbortSignal
  },
): Promise<RotationEnd> {
  checkArgument('secrets.rotate', 'secret', secret, 'a name or id')
  const {
    change,
    value = createId(systemRandom) as string as Value,
    unfinished = null,
    signal = closed,
  } = knownOptions('secrets.rotate', options, {
    change: 'a function?',
    signal: 'an AbortSignal?',
    unfinished: "'continue' or 'back'?",
    value: 'a text or bytes?',
  })
  if (unfinished === null) checkArgument('secrets.rotate', 'change', change, 'a function')
  const until = AbortSignal.any([closed, signal])
  const calls = rotationCalls(
    secret,
    async ({ path, query, body = {} }) =>
      await ask(path, body instanceof Uint8Array ? requestOf({}, body, query) : requestOf(body)),
    async function* ({ path, body = {} }, following) {
      yield* ((await ask(path, requestOf(body))) as Parts)(following)
    },
  )
  const steps = rotateSecret(calls, {
    ...{ unfinished, clock, signal: until },
    prepare: async () => {
      checkArgument('secrets.rotate', 'change', change, 'a function')
      return await Promise.resolve({
        value: Uint8Array.from(Buffer.from(value)),
        change: async () => {
          await change?.({ next: value, signal: until })
        },
      })
    },
  })
  for (;;) {
    const step = await steps.next()
    if (step.done === true) return step.value
  }
}
