import { createAuditHandlers } from './audit-operations.ts'
import { createBackupHandlers } from './backup-operations.ts'
import type { Call, Caller } from './calls/caller-check.ts'
import { bindStore, catchUpAs } from './calls/caller-store.ts'
import { createDispatcher, type OperationDispatcher } from './calls/dispatch.ts'
import type { OperationHandler } from './handler.ts'
import { createHealthHandlers } from './health/health-operations.ts'
import { createCaHandlers } from './keys/ca-operations.ts'
import { createAutolockHandlers } from './keys/lock-operations.ts'
import { createRootHandlers } from './keys/root-operations.ts'
import { createJoinRuleHandlers } from './nodes/join-rule-operations.ts'
import { createNodeHandlers } from './nodes/node-operations.ts'
import { createRoleHandlers } from './nodes/role-operations.ts'
import { createTokenHandlers } from './nodes/token-operations.ts'
import type { OperationContext, SharedContext } from './operation-context.ts'
import { createOperatorHandlers } from './operator-operations.ts'
import { createSecretAccessHandlers } from './reach/reach-operations.ts'
import { createPublicationHandlers } from './secrets/publication-operations.ts'
import { createSecretRotationHandlers } from './secrets/rotation-operations.ts'
import { createSecretHandlers } from './secrets/secret-operations.ts'
import { createSecretProgramHandlers } from './secrets/secret-programs.ts'
import { createSettingsHandlers } from './settings-operations.ts'
import { createIdentityHandlers } from './tasks/identity-operations.ts'
import { createServiceHandlers } from './tasks/service-operations.ts'
import { createServiceOutputHandlers } from './tasks/service-output.ts'
import { createTaskKeyHandlers } from './tasks/task-key-operations.ts'
import { createTaskOperationHandlers } from './tasks/task-operations.ts'

/**
 * Each function creates the handlers for one topic, such as nodes or secrets. It runs again for each call, with the
 * context of that call, so it must be cheap and keep no state. The signal stops work that an operation has started.
 */
const HANDLER_FACTORIES: readonly ((context: OperationContext, signal: AbortSignal) => readonly OperationHandler[])[] =
  [
    createAuditHandlers,
    createBackupHandlers,
    createCaHandlers,
    createHealthHandlers,
    createIdentityHandlers,
    createJoinRuleHandlers,
    createAutolockHandlers,
    createNodeHandlers,
    createOperatorHandlers,
    createPublicationHandlers,
    createSecretAccessHandlers,
    createRoleHandlers,
    createRootHandlers,
    createSecretRotationHandlers,
    createSecretHandlers,
    createSecretProgramHandlers,
    createServiceHandlers,
    createServiceOutputHandlers,
    createSettingsHandlers,
    createTaskKeyHandlers,
    createTaskOperationHandlers,
    createTokenHandlers,
  ]

/** The call with which the handlers are listed. None of those handlers runs. */
const LISTING: Call = {
  operation: { path: '' },
  caller: {
    by: { kind: 'manager' },
    judge: () => {
      throw new TypeError('a handler has used the store outside a call')
    },
  },
}

const bindContext = (shared: SharedContext, call: Call): OperationContext => ({
  ...shared,
  store: bindStore(shared.store, call, shared.now),
  sees: call.caller.sees,
  recordCall: async (target) => {
    await shared.recordCall(call, target)
  },
})

/** Creates the operations of an unlocked manager. */
export function createOperations(shared: SharedContext, signal: AbortSignal): OperationDispatcher {
  const handlers = HANDLER_FACTORIES.flatMap((handlersOf) =>
    handlersOf(bindContext(shared, LISTING), signal).map(({ operation, catchUp }, index): OperationHandler => {
      const handlerFor = (caller: Caller): OperationHandler => {
        const handler = handlersOf(bindContext(shared, { caller, operation }), signal)[index]
        if (handler?.operation !== operation) throw new TypeError(`the operation ${operation.path} has no handler`)
        return handler
      }
      return {
        operation,
        run: (input, caller) => handlerFor(caller).run(input, caller),
        ...(catchUp && { catchUp: async (caller: Caller) => await handlerFor(caller).catchUp?.(caller) }),
      }
    }),
  )
  const upToDate = async (caller: Caller): Promise<void> => {
    await catchUpAs(shared.store, caller)
  }
  return createDispatcher(handlers, upToDate, shared.events.announce)
}
