import { createDeadline, joinSignals } from '@leastwise/base'
import { systemClock } from '@leastwise/base/node/clock.ts'
import {
  ClusterError,
  encodeRequest,
  type OperationCaller,
  type OperationDefinition,
  type OperationHandlerInput,
  validateListFilter,
  validateMethodInput,
  wipeSecretFields,
} from '@leastwise/contract'
import { readAllListPages, retryWhileStarting, sendCall, streamFromManager } from './client.ts'
import { askForSealedNames, isPlainChange, type PlainChange, refuseSealedNames } from './plain-value-guard.ts'
import type { RemoteManager } from './remote-manager.ts'

// A manager closes an operator's oldest connection when the operator has more than 64 connections. The sum of the next
// two limits is below 64.
// Limit: calls that a client sends at once. Beyond it: the others wait for their turn.
const MAX_CONCURRENT_CALLS = 12
// Limit: waits and streams of a client that connects by address. Beyond it: `TOO_MANY_WAITS`.
const MAX_CONCURRENT_WAITS_AND_STREAMS = 48

/** Returns a function that runs at most `limit` jobs at once, in the order of their arrival. */
function createConcurrencyLimit(limit: number): <Result>(job: () => Promise<Result>) => Promise<Result> {
  const waiting = new Set<() => void>()
  let running = 0
  return async (job) => {
    if (running < limit) running += 1
    else await new Promise<void>((resolve) => waiting.add(resolve))
    try {
      return await job()
    } finally {
      const [next] = waiting
      if (next === undefined) running -= 1
      else {
        waiting.delete(next)
        next()
      }
    }
  }
}

/**
 * Sends operations to a manager in another process. Each call opens its own connection.
 *
 * @param target - The data directory of a manager on this machine, or a remote manager.
 * @param closed - When this signal aborts, pending and new calls are rejected.
 * @param timeoutMs - The longest wait for the answer to a call, counted from the time when the call is sent. Streams
 * have no limit.
 */
export function createRemoteCaller(
  target: string | RemoteManager,
  closed: AbortSignal,
  timeoutMs = Infinity,
): OperationCaller<'remote'> {
  const inTurn = createConcurrencyLimit(MAX_CONCURRENT_CALLS)
  let waits = 0
  const send = async <Answer>(request: (signal: AbortSignal) => Promise<Answer>): Promise<Answer> =>
    await inTurn(async () => {
      closed.throwIfAborted()
      using deadline = timeoutMs === Infinity ? null : createDeadline(closed, timeoutMs, systemClock)
      const signal = deadline?.signal ?? closed
      return await retryWhileStarting(async () => await request(signal)).catch((error: unknown) => {
        if (closed.aborted || !signal.aborted) throw error
        throw new ClusterError(
          'ANSWER_LOST',
          `the manager has not answered within ${timeoutMs} ms; it may have done what it was asked, so look before you ask again`,
        )
      })
    })
  const ask = async <Input, Answer>(
    operation: OperationDefinition<Input, Answer>,
    input: OperationHandlerInput<Input>,
  ): Promise<Answer> => {
    try {
      const request = encodeRequest(operation, input)
      const change = input as PlainChange
      return await send(async (signal) => {
        if (isPlainChange(operation, change)) refuseSealedNames(await askForSealedNames(target, change, signal), change)
        return await sendCall<Answer>(target, request, signal)
      })
    } finally {
      wipeSecretFields(operation, input)
    }
  }
  return {
    call: async (operation, ...given) => await ask(operation, validateMethodInput(operation, given)),
    read: async (operation, input, pick = (answer) => answer as never) =>
      pick(await ask(operation, validateMethodInput(operation, [input as object]))),
    list: async (operation, filter = {} as never) => {
      const call = { list: operation.path, ...validateListFilter(operation, filter as object) }
      return await send(async (signal) => await readAllListPages(target, call, signal))
    },
    follow: async function* (operation, args, options = {} as never) {
      const request = encodeRequest(
        operation,
        validateMethodInput(operation, [args, options], { signal: 'an AbortSignal?' }),
      )
      using joined = joinSignals(closed, options.signal)
      const until = joined.signal
      until.throwIfAborted()
      if (typeof target !== 'string' && waits >= MAX_CONCURRENT_WAITS_AND_STREAMS)
        throw new ClusterError(
          'TOO_MANY_WAITS',
          `this client has ${MAX_CONCURRENT_WAITS_AND_STREAMS} waits and streams open; to wait for more tasks, read task-ended from events()`,
        )
      waits += 1
      try {
        yield* streamFromManager(target, request, until)
      } finally {
        waits -= 1
      }
    },
  }
}
