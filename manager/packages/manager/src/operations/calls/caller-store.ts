import { awaitTask, readServiceOutput, readTaskOutput, runTask, runTaskToCompletion } from '@leastwise/contract'
import { buildAuditCommand } from '../../state/parts/audit-trail.ts'
import type { ClusterStore } from '../../state/store.ts'
import { type Call, type Caller, isOwnProgram } from './caller-check.ts'

/** The only store that the handler of an operation has. It judges and records each commit in its caller's name. */
export interface CallerStore extends ClusterStore {
  readonly caller: Caller
  /** Returns the store for the rest of a call that was authorized, even if its caller loses its rights meanwhile. */
  readonly withoutFurtherChecks: () => CallerStore
}

const SCHEDULER_PATHS: ReadonlySet<string> = new Set(
  [runTask, runTaskToCompletion, awaitTask, readTaskOutput, readServiceOutput].map(({ path }) => path),
)

/**
 * The own program runs tasks without audit records, because a scheduler would fill the trail with them. Receipts say
 * which secrets its tasks got.
 */
export const isRecorded = ({ caller, operation }: Call): boolean =>
  !(isOwnProgram(caller) && SCHEDULER_PATHS.has(operation.path))

/** Reads the log to its end, and authorizes the caller against the newest state. */
export async function catchUpAs(store: ClusterStore, caller: Caller): Promise<void> {
  await store.upToDate()
  caller.judge?.(store.state(), [])
}

/**
 * Binds the store to one call. In each commit, the caller is authorized against exactly the state that the commit
 * changes, including changes by other managers.
 */
export function bindStore(store: ClusterStore, call: Call, now: () => number): CallerStore {
  const { caller, operation } = call
  return {
    ...store,
    caller,
    withoutFurtherChecks: () => bindStore(store, { operation, caller: { by: caller.by } }, now),
    upToDate: async () => {
      await catchUpAs(store, caller)
    },
    commit: async (plan) =>
      await store.commit((state) => {
        caller.judge?.(state, [])
        const commands = plan(state)
        caller.judge?.(state, commands)
        if (!isRecorded(call)) return commands
        const { part, command } = buildAuditCommand(caller.by, operation.path, now())
        return [...commands, { part, command: { ...command, callerZone: caller.zone } }]
      }),
  }
}
