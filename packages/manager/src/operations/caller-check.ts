import { AsyncLocalStorage } from 'node:async_hooks'
import {
  type Actor,
  type AnyOperation,
  awaitTask,
  readServiceOutput,
  readTaskOutput,
  runTask,
  runTaskToCompletion,
} from '@leastwise/contract'
import type { ClusterCommand, ClusterState } from '../state/cluster-state.ts'
import type { ClusterStore } from '../state/store.ts'

/** Who calls operations. A caller without checks has all rights. */
export interface Caller {
  readonly by: Actor
  /** Set if the caller is limited to this zone. */
  readonly zone?: string
  /**
   * Throws if the caller may not call the operation. Runs before each handler, with the validated input. May add the
   * caller's zone to the input.
   */
  readonly admit?: (operation: AnyOperation, input: object) => void
  /**
   * Throws if the caller may not commit the commands in this state. Also runs without commands: after an operation has
   * read the log, and before it plans a commit.
   */
  readonly judge?: (state: ClusterState, commands: readonly ClusterCommand[]) => void
}

/** Whether the caller is the program that has opened the manager, and acts for no user. */
export const isOwnProgram = ({ by }: Caller): boolean => by.kind === 'program' && by.name === undefined

/** An operation that is running. */
export interface Call {
  readonly caller: Caller
  readonly operation: Pick<AnyOperation, 'path'>
}

const calls = new AsyncLocalStorage<Call | undefined>()

/**
 * The own program makes these calls without a context, and so without an audit record. A scheduler would fill the trail
 * with them. Receipts say which secrets its tasks got.
 */
const SCHEDULER_PATHS: ReadonlySet<string> = new Set(
  [runTask, runTaskToCompletion, awaitTask, readTaskOutput, readServiceOutput].map(({ path }) => path),
)

let runningSteps = 0
let hadCheckedCaller = false

/** Runs a step of an operation. A store from {@link withCallerChecks} knows the call during that step. */
export async function runInCall<Answer>(call: Call, step: () => Answer): Promise<Awaited<Answer>> {
  const { caller, operation } = call
  if (isOwnProgram(caller) && SCHEDULER_PATHS.has(operation.path)) return await outsideCall(step)
  hadCheckedCaller ||= (caller.judge ?? caller.admit) !== undefined
  runningSteps += 1
  try {
    return await calls.run(call, step)
  } finally {
    runningSteps -= 1
    // Before Node.js 24, an enabled storage slows each promise of the host's process. It stays enabled after a caller
    // with checks, so that work which outlives a call keeps the checks of that call.
    if (runningSteps === 0 && !hadCheckedCaller) calls.disable()
  }
}

/** Starts work that outlives the running call, and must not act in its name. */
export const outsideCall = <Answer>(work: () => Answer): Answer => calls.run(undefined, work)

/** Returns the running call. Never use it inside the plan of a commit, which may run in the context of another call. */
export const currentCall = (): Call | undefined => calls.getStore()

/** Runs the rest of an operation that was authorized, even if its caller loses its rights meanwhile. */
export function withoutFurtherChecks<Answer>(step: () => Answer): Answer {
  const call = currentCall()
  return call === undefined ? step() : calls.run({ ...call, caller: { by: call.caller.by } }, step)
}

/**
 * Wraps the store for operations. The caller is authorized against the newest state before a read. In each commit, the
 * caller is authorized against exactly the state that the commit changes, including changes by other managers.
 */
export const withCallerChecks = (store: ClusterStore): ClusterStore => ({
  ...store,
  upToDate: async () => {
    await store.upToDate()
    currentCall()?.caller.judge?.(store.state(), [])
  },
  commit: async (plan) => {
    const judge = currentCall()?.caller.judge
    return await store.commit((state) => {
      judge?.(state, [])
      const commands = plan(state)
      judge?.(state, commands)
      return commands
    })
  },
})
