import { joinSignals } from '@leastwise/base'
import {
  type AnyOperation,
  decodeRequest,
  type OperationCaller,
  type OperationDefinition,
  type RequestResponder,
  type StreamedAnswer,
  validateListFilter,
  validateMethodInput,
  wipeSecretFields,
} from '@leastwise/contract'
import type { OperationHandler } from './handler.ts'

/** The two ways to call a manager's operations: by a request, or by a method in this process. */
export interface OperationDispatcher {
  /** Finds the responder for the path of a request. */
  readonly find: (path: string) => RequestResponder | undefined
  /**
   * Returns the object that runs operations for method calls in this process. Aborting the signal rejects pending and
   * new calls.
   */
  readonly caller: (closed: AbortSignal) => OperationCaller<'here'>
}

/**
 * Routes requests and method calls to their handlers.
 *
 * @param upToDate - Reads the log to its end, so that an operator sees every change that any manager has acknowledged.
 */
export function createDispatcher(
  handlers: readonly OperationHandler[],
  upToDate: () => Promise<void>,
): OperationDispatcher {
  const byPath = new Map(handlers.map((handler) => [handler.operation.path, handler]))
  const handlerOf = ({ path }: AnyOperation): OperationHandler => {
    const handler = byPath.get(path)
    if (handler === undefined) throw new TypeError(`the operation ${path} has no handler`)
    return handler
  }
  const run = async ({ operation, run, catchUp = upToDate }: OperationHandler, input: object): Promise<unknown> => {
    try {
      await catchUp()
      return await run(input as never)
    } finally {
      wipeSecretFields(operation, input)
    }
  }
  // The cast is safe, because `handle` has checked each answer type against the operation's definition.
  const readNow = <Answer>(
    operation: Pick<OperationDefinition<never, Answer>, 'answer'> & AnyOperation,
    input: object,
  ): Answer => handlerOf(operation).run(input as never) as Answer
  return {
    find: (path) => {
      const handler = byPath.get(path)
      if (handler === undefined) return undefined
      return async (request) => {
        try {
          return await run(handler, decodeRequest(handler.operation as OperationDefinition<object, unknown>, request))
        } finally {
          request.bytes.fill(0)
        }
      }
    },
    caller: (closed) => {
      const ask = async <Answer>(operation: AnyOperation, input: object): Promise<Answer> => {
        if (closed.aborted) wipeSecretFields(operation, input)
        closed.throwIfAborted()
        return (await run(handlerOf(operation), input)) as Answer
      }
      return {
        call: async (operation, ...given) => await ask(operation, validateMethodInput(operation, given)),
        read: (operation, input, pick = (answer) => answer as never) =>
          pick(readNow(operation, validateMethodInput(operation, [input as object]))),
        // The request has no page cursor (`after`), so the answer is the whole list.
        list: (operation, filter = {} as never) => readNow(operation, validateListFilter(operation, filter as object)),
        follow: async function* (operation, args, options = {} as never) {
          const input = validateMethodInput(operation, [args, options], { signal: 'an AbortSignal?' })
          const parts = await ask<StreamedAnswer<never>>(operation, input)
          using until = options.signal === undefined ? null : joinSignals(closed, options.signal)
          yield* parts(until?.signal ?? closed)
        },
      }
    },
  }
}
