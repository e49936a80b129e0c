import { type Caller, filtersOf, inputOf, wipe } from '../contract/caller.ts'
import type { Operation, Received } from '../contract/operation.ts'
import { encodeRequest } from '../contract/wire-form.ts'
import { followManager, onceStarted, readPages, sendCall } from './client.ts'
import type { RemoteManager } from './remote-manager.ts'

/**
 * Carries operations to a manager in another process. Each call opens its own connection.
 *
 * @param target - The data directory of a manager on this machine, or a manager elsewhere.
 * @param closed - Ends the calls that are under way, and refuses new ones.
 */
export function remoteCaller(target: string | RemoteManager, closed: AbortSignal): Caller<'remote'> {
  const ask = async <Input, Answer>(operation: Operation<Input, Answer>, input: Received<Input>): Promise<Answer> => {
    try {
      closed.throwIfAborted()
      const request = encodeRequest(operation, input)
      return await onceStarted(async () => await sendCall<Answer>(target, request, closed))
    } finally {
      wipe(operation, input)
    }
  }
  return {
    call: async (operation, ...given) => await ask(operation, inputOf(operation, given)),
    read: async (operation, input, pick = (answer) => answer as never) =>
      pick(await ask(operation, inputOf(operation, [input as object]))),
    list: async (operation, filter = {} as never) => {
      const call = { list: operation.path, ...filtersOf(operation, filter as object) }
      closed.throwIfAborted()
      return await onceStarted(async () => await readPages(target, call, closed))
    },
    follow: async function* (operation, args, options = {} as never) {
      const request = encodeRequest(operation, inputOf(operation, [args, options], { signal: 'an AbortSignal?' }))
      const until = options.signal === undefined ? closed : AbortSignal.any([closed, options.signal])
      until.throwIfAborted()
      yield* followManager(target, request, until)
    },
  }
}
