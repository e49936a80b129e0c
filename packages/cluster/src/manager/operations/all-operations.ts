import { backupOperations } from './backup-operations.ts'
import { caOperations } from './ca-operations.ts'
import { createDispatcher, type OperationDispatcher } from './dispatch.ts'
import type { OperationHandler } from './handler.ts'
import { healthOperations } from './health-operations.ts'
import { lockOperations } from './lock-operations.ts'
import { nodeOperations } from './node-operations.ts'
import { joinRuleOperations } from './nodes/join-rule-operations.ts'
import type { OperationContext } from './operation-context.ts'
import { operatorOperations } from './operator-operations.ts'
import { secretAccessOperations } from './reach-operations.ts'
import { roleOperations } from './role-operations.ts'
import { rootOperations } from './root-operations.ts'
import { secretRotationOperations } from './rotation-operations.ts'
import { secretOperations } from './secret-operations.ts'
import { serviceOperations } from './services/service-operations.ts'
import { serviceOutputOperations } from './services/service-output.ts'
import { settingsOperations } from './settings-operations.ts'
import { taskOperations } from './task-operations.ts'
import { taskKeyOperations } from './tasks/task-key-operations.ts'
import { tokenOperations } from './token-operations.ts'

/**
 * Each function creates the handlers for one topic, such as nodes or secrets. The signal stops work that an operation
 * has started.
 */
const HANDLER_FACTORIES: readonly ((context: OperationContext, signal: AbortSignal) => readonly OperationHandler[])[] =
  [
    backupOperations,
    caOperations,
    healthOperations,
    joinRuleOperations,
    lockOperations,
    nodeOperations,
    operatorOperations,
    secretAccessOperations,
    roleOperations,
    rootOperations,
    secretRotationOperations,
    secretOperations,
    serviceOperations,
    serviceOutputOperations,
    settingsOperations,
    taskKeyOperations,
    taskOperations,
    tokenOperations,
  ]

/** Creates the operations of an unlocked manager. */
export const createOperations = (context: OperationContext, signal: AbortSignal): OperationDispatcher =>
  createDispatcher(
    HANDLER_FACTORIES.flatMap((handlersOf) => handlersOf(context, signal)),
    context.store.upToDate,
  )
