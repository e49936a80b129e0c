import { backupOperations } from './backup-operations.ts'
import { caOperations } from './ca-operations.ts'
import { dispatch, type Operations } from './dispatch.ts'
import type { Handler } from './handler.ts'
import { healthOperations } from './health-operations.ts'
import { lockOperations } from './lock-operations.ts'
import { nodeOperations } from './node-operations.ts'
import type { OperationContext } from './operation-context.ts'
import { operatorOperations } from './operator-operations.ts'
import { reachOperations } from './reach-operations.ts'
import { roleOperations } from './role-operations.ts'
import { rootOperations } from './root-operations.ts'
import { rotationOperations } from './rotation-operations.ts'
import { secretOperations } from './secret-operations.ts'
import { settingsOperations } from './settings-operations.ts'
import { taskOperations } from './task-operations.ts'
import { tokenOperations } from './token-operations.ts'

/**
 * Each function creates the handlers for one topic, such as nodes or secrets. The signal stops work that an operation
 * has started.
 */
const NOUNS: readonly ((context: OperationContext, signal: AbortSignal) => readonly Handler[])[] = [
  backupOperations,
  caOperations,
  healthOperations,
  lockOperations,
  nodeOperations,
  operatorOperations,
  reachOperations,
  roleOperations,
  rootOperations,
  rotationOperations,
  secretOperations,
  settingsOperations,
  taskOperations,
  tokenOperations,
]

/** Creates the operations of an unlocked manager. */
export const operationsOf = (context: OperationContext, signal: AbortSignal): Operations =>
  dispatch(
    NOUNS.flatMap((handlersOf) => handlersOf(context, signal)),
    context.store.upToDate,
  )
