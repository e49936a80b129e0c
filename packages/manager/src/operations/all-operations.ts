import { createAuditHandlers } from './audit-operations.ts'
import { createBackupHandlers } from './backup-operations.ts'
import { createCaHandlers } from './ca-operations.ts'
import { createDispatcher, type OperationDispatcher } from './dispatch.ts'
import type { OperationHandler } from './handler.ts'
import { createHealthHandlers } from './health-operations.ts'
import { createIdentityHandlers } from './identity-operations.ts'
import { createJoinRuleHandlers } from './join-rule-operations.ts'
import { createAutolockHandlers } from './lock-operations.ts'
import { createNodeHandlers } from './node-operations.ts'
import type { OperationContext } from './operation-context.ts'
import { createOperatorHandlers } from './operator-operations.ts'
import { createPublicationHandlers } from './publication-operations.ts'
import { createSecretAccessHandlers } from './reach-operations.ts'
import { createRoleHandlers } from './role-operations.ts'
import { createRootHandlers } from './root-operations.ts'
import { createSecretRotationHandlers } from './rotation-operations.ts'
import { createSecretHandlers } from './secret-operations.ts'
import { createServiceHandlers } from './service-operations.ts'
import { createServiceOutputHandlers } from './service-output.ts'
import { createSettingsHandlers } from './settings-operations.ts'
import { createTaskKeyHandlers } from './task-key-operations.ts'
import { createTaskOperationHandlers } from './task-operations.ts'
import { createTokenHandlers } from './token-operations.ts'

/**
 * Each function creates the handlers for one topic, such as nodes or secrets. The signal stops work that an operation
 * has started.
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
    createServiceHandlers,
    createServiceOutputHandlers,
    createSettingsHandlers,
    createTaskKeyHandlers,
    createTaskOperationHandlers,
    createTokenHandlers,
  ]

/** Creates the operations of an unlocked manager. */
export const createOperations = (context: OperationContext, signal: AbortSignal): OperationDispatcher =>
  createDispatcher(
    HANDLER_FACTORIES.flatMap((handlersOf) => handlersOf(context, signal)),
    context.store.upToDate,
    context.events.announce,
  )
