import type { MetricsAnswer } from '../../contract/answers.ts'
import type { Operation } from '../../contract/operator-request.ts'
import type { Needs } from '../ports/parts.ts'
import { backupOperations } from './backup-operations.ts'
import { bundleOperations } from './bundle-operation.ts'
import { evictionOperations } from './eviction-operations.ts'
import { metricsOf } from './health/metrics.ts'
import { currentOverview } from './health/overview.ts'
import { lockOperations } from './lock-operations.ts'
import type { OperationContext } from './operation-context.ts'
import { clusterOperations } from './operations.ts'
import { operatorOperations } from './operator-operations.ts'
import { reachOperations } from './reach-operations.ts'
import { receiptOperations } from './receipt-operations.ts'
import { recoveryOperations } from './recovery-operations.ts'
import { roleOperations } from './role-operations.ts'
import { rootOperations } from './root-operations.ts'
import { rotationOperations } from './rotation-operations.ts'
import { secretOperations } from './secret-operations.ts'
import { taskOperations } from './task-operations.ts'

/** The operations of an unlocked manager. */
export interface Operations {
  /** Finds an operation by path. It runs on the newest state of all managers. */
  readonly find: (path: string) => Operation | undefined
  /** The operations by path. They run on the state that this manager has seen. */
  readonly here: Readonly<Record<string, Operation>>
}

/** The signal stops work that an operation has started. */
export function operationsOf(context: Needs<'sleep'> & OperationContext, signal: AbortSignal): Operations {
  const { store, conditions } = context
  const cluster = clusterOperations(context)
  const here: Record<string, Operation> = {
    'cluster/overview': async () => await currentOverview(context),
    metrics: (): MetricsAnswer => ({ text: metricsOf(context) }),
    ...cluster,
    ...lockOperations(context),
    ...secretOperations(context),
    ...receiptOperations(context),
    ...rotationOperations(context),
    ...reachOperations(context, cluster),
    ...taskOperations(context),
    ...rootOperations(context, signal),
    ...bundleOperations(context),
    ...recoveryOperations(context),
    ...roleOperations(context),
    ...evictionOperations(context),
    ...operatorOperations(context),
    ...backupOperations(context),
  }
  /** Catches up first, so that an operator sees every change that any manager has acknowledged. */
  const fresh =
    (path: string, operation: Operation): Operation =>
    async (request) => {
      // Metrics must answer without the log, to report that it is unreachable.
      if (path !== 'metrics' || (await conditions.checkLog())) await store.upToDate()
      return await operation(request)
    }
  return {
    here,
    find: (path) => {
      const operation = Object.hasOwn(here, path) ? here[path] : undefined
      return operation === undefined ? undefined : fresh(path, operation)
    },
  }
}
