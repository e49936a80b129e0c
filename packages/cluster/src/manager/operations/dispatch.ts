import { type Caller, filtersOf, inputOf, wipe } from '../../contract/caller.ts'
import type { AnyOperation, Operation } from '../../contract/operation.ts'
import { decodeRequest, type Parts, type Responder } from '../../contract/wire-form.ts'
import type { Handler } from './handler.ts'

/** The two ways to call a manager's operations: by a request, or by a method in this process. */
export interface Operations {
  /** Finds the responder for the path of a request. */
  readonly find: (path: string) => Responder | undefined
  /** Returns the caller for methods in this process. Aborting the signal rejects pending and new calls. */
  readonly caller: (closed: AbortSignal) => Caller<'here'>
}

/**
 * Routes requests and method calls to their handlers.
 *
 * @param upToDate - Reads the log to its end, so that an operator sees every change that any manager has acknowledged.
 */
export function dispatch(handlers: readonly Handler[], upToDate: () => Promise<void>): Operations {
  const byPath = new Map(handlers.map((handler) => [handler.operation.path, handler]))
  const handlerOf = ({ path }: AnyOperation): Handler => {
    const handler = byPath.get(path)
    if (handler === undefined) throw new TypeError(`the operation ${path} has no handler`)
    return handler
  }
  const run = async ({ operation, run, catchUp = upToDate }: Handler, input: object): Promise<unknown> => {
    try {
      await catchUp()
      return await run(input as never)
    } finally {
      wipe(operation, input)
    }
  }
  // `handle` has checked the type of each answer against its definition.
  const readNow = <Answer>(operation: Pick<Operation<never, Answer>, 'answer'> & AnyOperation, input: object): Answer =>
    handlerOf(operation).run(input as never) as Answer
  return {
    find: (path) => {
      const handler = byPath.get(path)
      if (handler === undefined) return undefined
      return async (request) => {
        try {
          return await run(handler, decodeRequest(handler.operation as Operation<object, unknown>, request))
        } finally {
          request.bytes.fill(0)
        }
      }
    },
    caller: (closed) => {
      const ask = async <Answer>(operation: AnyOperation, input: object): Promise<Answer> => {
        if (closed.aborted) wipe(operation, input)
        closed.throwIfAborted()
        return (await run(handlerOf(operation), input)) as Answer
      }
      return {
        call: async (operation, ...given) => await ask(operation, inputOf(operation, given)),
        read: (operation, input, pick = (answer) => answer as never) =>
          pick(readNow(operation, inputOf(operation, [input as object]))),
        // Without `after`, the answer is the whole list.
        list: (operation, filter = {} as never) => readNow(operation, filtersOf(operation, filter as object)),
        follow: async function* (operation, args, options = {} as never) {
          const input = inputOf(operation, [args, options], { signal: 'an AbortSignal?' })
          const parts = await ask<Parts<never>>(operation, input)
          yield* parts(options.signal === undefined ? closed : AbortSignal.any([closed, options.signal]))
        },
      }
    },
  }
}
