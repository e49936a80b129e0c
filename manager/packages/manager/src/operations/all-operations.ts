import { createAuditHandlers } from './audit-operations.ts'
import { createBackupHandlers } from './backup-operations.ts'
import { createCaHandlers } from './ca-operations.ts'
import type { Call, Caller } from './caller-check.ts'
import { bindStore, catchUpAs } from './caller-store.ts'
import { createDispatcher, type OperationDispatcher } from './dispatch.ts'
import type { OperationHandler } from './handler.ts'
import { createHealthHandlers } from './health-operations.ts'
import { createIdentityHandlers } from './identity-operations.ts'
import { createJoinRuleHandlers } from './join-rule-operations.ts'
import { createAutolockHandlers } from './lock-operations.ts'
import { createNodeHandlers } from './node-operations.ts'
import type { OperationContext, SharedContext } from './operation-context.ts'
import { createOperatorHandlers } from './operator-operations.ts'
import { createPublicationHandlers } from './publication-operations.ts'
import { createSecretAccessHandlers } from './reach-operations.ts'
import { createRoleHandlers } from './role-operations.ts'
import { createRootHandlers } from './root-operations.ts'
import { createSecretRotationHandlers } from './rotation-operations.ts'
import { createSecretHandlers } from './secret-operations.ts'
import { createSecretProgramHandlers } from './secret-programs.ts'
import { createServiceHandlers } from './service-operations.ts'
import { createServiceOutputHandlers } from './service-output.ts'
import { createSettingsHandlers } from './settings-operations.ts'
import { createTaskKeyHandlers } from './task-key-operations.ts'
import { createTaskOperationHandlers } from './task-operations.ts'
import { createTokenHandlers } from './token-operations.ts'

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
