import type { OperationCaller } from '../../../packages/cluster/src/contract/caller.ts'
import { createDispatcher } from '../../../packages/cluster/src/manager/operations/dispatch.ts'
import type { OperationHandler } from '../../../packages/cluster/src/manager/operations/handler.ts'

/** Calls some handlers as the methods of a manager do, without a manager. */
export const callerOf = (...handlers: readonly (readonly OperationHandler[])[]): OperationCaller<'here'> =>
  createDispatcher(handlers.flat(), () => Promise.resolve()).caller(new AbortController().signal)
