import type { MetricsAnswer } from '../operator/answers.ts'
import { backupOperations } from './backup/backup-operations.ts'
import { evictionOperations } from './eviction/eviction-operations.ts'
import { lockOperations } from './lock-operations.ts'
import { recoveryOperations } from './membership/recovery-operations.ts'
import { roleOperations } from './membership/role-operations.ts'
import { metricsOf } from './metrics.ts'
import { clusterOperations, type OperationContext } from './operations.ts'
import type { Operation } from './operator-server.ts'
import { currentOverview } from './overview.ts'
import type { Needs } from './parts.ts'
import { reachOperations } from './reach/reach-operations.ts'
import { receiptOperations } from './receipts/receipt-operations.ts'
import { rotationOperations } from './receipts/rotation-operations.ts'
import { operatorOperations } from './remote/operator-operations.ts'
import { rootOperations } from './root/root-operations.ts'
import { secretOperations } from './secret-operations.ts'
import { bundleOperations } from './spiffe/bundle-operation.ts'
import { taskOperations } from './task-operations.ts'

/** What an unlocked manager does for operators. */
export interface Operations {
  /** By path, on the newest state of all managers. */
  readonly find: (path: string) => Operation | undefined
  /** By path, on what this manager has seen. */
  readonly here: Readonly<Record<string, Operation>>
}

/** The signal ends what such an operation has begun. */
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
  /** Whichever manager is asked, an operator sees what any of them has acknowledged. */
  const fresh =
    (path: string, operation: Operation): Operation =>
    async (request) => {
      // Metrics have to say that the log cannot be reached.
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
