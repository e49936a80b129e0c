import type { Caller } from '../../../packages/cluster/src/contract/caller.ts'
import { dispatch } from '../../../packages/cluster/src/manager/operations/dispatch.ts'
import type { Handler } from '../../../packages/cluster/src/manager/operations/handler.ts'

/** Calls some handlers as the methods of a manager do, without a manager. */
export const callerOf = (...handlers: readonly (readonly Handler[])[]): Caller<'here'> =>
  dispatch(handlers.flat(), () => Promise.resolve()).caller(new AbortController().signal)
