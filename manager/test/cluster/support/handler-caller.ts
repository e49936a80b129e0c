import type { OperationCaller } from '../../../packages/contract/src/calls/caller.ts'
import { createSharedAbortController } from '../../../packages/contract/src/system/shared-abort.ts'
import { createDispatcher } from '../../../packages/manager/src/operations/calls/dispatch.ts'
import type { OperationHandler } from '../../../packages/manager/src/operations/handler.ts'

/** Calls some handlers as the methods of a manager do, without a manager. */
export const callerOf = (...handlers: readonly (readonly OperationHandler[])[]): OperationCaller<'here'> =>
  createDispatcher(handlers.flat(), () => Promise.resolve()).caller(createSharedAbortController().signal)
