import { joinSignals } from '@leastwise/base'
import {
  type AnnounceManagerEvent,
  type AnyOperation,
  decodeRequest,
  errorCodeOf,
  isStreamedAnswer,
  type OperationCaller,
  type OperationDefinition,
  type RequestResponder,
  type StreamedAnswer,
  validateListFilter,
  validateMethodInput,
  wipeSecretFields,
} from '@leastwise/contract'
import type { OperationHandler } from '../handler.ts'
import { createCallOrder } from './call-order.ts'
import { type Caller, showParts } from './caller-check.ts'
import { copyAnswer } from './copy-answer.ts'
import { describeRefusedCall } from './refused-call.ts'

/** Finds the responder for the path of a caller's request. */
export type FindResponder = (path: string, caller: Caller) => RequestResponder | undefined

/** The two ways to call a manager's operations: by a request, or by a method in this process. */
export interface OperationDispatcher {
  readonly find: FindResponder
  /**
   * Returns the object that runs operations for method calls in this process. Aborting the signal rejects pending and
   * new calls.
   */
  readonly caller: (closed: AbortSignal, caller?: Caller) => OperationCaller<'here'>
}

const PROGRAM: Caller = { by: { kind: 'program' } }

function show(caller: Caller, operation: AnyOperation, input: object, answer: unknown): unknown {
  if (caller.show === undefined) return answer
  if (!isStreamedAnswer(answer)) return caller.show(operation, answer, input)
  return (signal: AbortSignal) => showParts(caller, operation, input, () => answer(signal))
}

/**
 * Routes requests and method calls to their handlers.
 *
 * @param upToDate - Reads the log to its end, so that an operator sees every change that any manager has acknowledged.
 * @param announce - Gets an event for each refused call.
 */
export function createDispatcher(
  handlers: readonly OperationHandler[],
  upToDate: (caller: Caller) => Promise<void>,
  announce?: AnnounceManagerEvent,
): OperationDispatcher {
  const byPath = new Map(handlers.map((handler) => [handler.operation.path, handler]))
  const handlerOf = ({ path }: AnyOperation): OperationHandler => {
    const handler = byPath.get(path)
    if (handler === undefined) throw new TypeError(`the operation ${path} has no handler`)
    return handler
  }
  /** Reports a refusal, and returns its error. */
  const refused = (caller: Caller, operation: AnyOperation, input: object, error: unknown): unknown => {
    const event = describeRefusedCall(caller, operation, input, error)
    if (event !== null) announce?.(event)
    return caller.showError?.(operation, input, error) ?? error
  }
  const decode = (caller: Caller, operation: AnyOperation, request: Parameters<RequestResponder>[0]): object => {
    try {
      return decodeRequest(operation as OperationDefinition<object, unknown>, request)
    } catch (error) {
      throw refused(caller, operation, {}, error)
    }
  }
  const run = async (caller: Caller, handler: OperationHandler, input: object): Promise<unknown> => {
    const { operation, catchUp = upToDate } = handler
    try {
      await catchUp(caller)
      caller.admit?.(operation, input)
      return show(caller, operation, input, await handler.run(input as never, caller))
    } catch (error) {
      throw refused(caller, operation, input, error)
    } finally {
      wipeSecretFields(operation, input)
    }
  }
  // The cast is safe, because `handle` has checked each answer type against the operation's definition.
  const readNow = <Answer>(
    caller: Caller,
    operation: Pick<OperationDefinition<never, Answer>, 'answer'> & AnyOperation,
    input: object,
  ): Answer => {
    try {
      caller.admit?.(operation, input)
      return copyAnswer(show(caller, operation, input, handlerOf(operation).run(input as never, caller))) as Answer
    } catch (error) {
      throw refused(caller, operation, input, error)
    }
  }
  return {
    find: (path, caller) => {
      const handler = byPath.get(path)
      if (handler === undefined) return undefined
      return async (request) => {
        try {
          return await run(caller, handler, decode(caller, handler.operation, request))
        } finally {
          request.bytes.fill(0)
        }
      }
    },
    caller: (closed, caller = PROGRAM) => {
      // Each caller has its own order, so that no operator waits for another one.
      const inOrder = createCallOrder()
      const ask = async <Answer>(operation: AnyOperation, input: object): Promise<Answer> => {
        if (closed.aborted) wipeSecretFields(operation, input)
        closed.throwIfAborted()
        return (await run(caller, handlerOf(operation), input).catch((error: unknown) => {
          // A manager that stops ends the waits of its calls with this code.
          throw closed.aborted && errorCodeOf(error) === 'INTERNAL' ? closed.reason : error
        })) as Answer
      }
      return {
        call: async (operation, ...given) => {
          const input = validateMethodInput(operation, given)
          return copyAnswer(await inOrder(operation, input, async () => await ask<never>(operation, input)))
        },
        read: (operation, input, pick = (answer) => answer as never) =>
          pick(readNow(caller, operation, validateMethodInput(operation, [input as object]))),
        // The request has no page cursor (`after`), so the answer is the whole list.
        list: (operation, filter = {} as never) =>
          readNow(caller, operation, validateListFilter(operation, filter as object)),
        follow: async function* (operation, args, options = {} as never) {
          const input = validateMethodInput(operation, [args, options], { signal: 'an AbortSignal?' })
          const parts = await ask<StreamedAnswer<never>>(operation, input)
          using until = options.signal === undefined ? null : joinSignals(closed, options.signal)
          for await (const part of parts(until?.signal ?? closed)) yield copyAnswer(part)
        },
      }
    },
  }
}
