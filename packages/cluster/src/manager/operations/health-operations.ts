import type { StatusAnswer } from '../../contract/answers.ts'
import { readMetrics, readOverview, readStatus } from '../../contract/operations/health.ts'
import { VERSION } from '../../system/version.ts'
import { type Handler, handle, withoutLog } from './handler.ts'
import { metricsOf } from './health/metrics.ts'
import { currentOverview } from './health/overview.ts'
import type { OperationContext } from './operation-context.ts'

/** The short status of an unlocked manager. */
export const statusOf = ({
  isReadOnly,
  clusterId,
  nodeId,
  address,
}: Pick<StatusAnswer, 'address' | 'clusterId' | 'nodeId'> & Pick<OperationContext, 'isReadOnly'>): StatusAnswer => ({
  state: isReadOnly() ? 'read-only' : 'ready',
  clusterId,
  nodeId,
  address,
  pid: process.pid,
})

export const healthOperations = (context: OperationContext): readonly Handler[] => [
  // Other managers are not asked, since they may be the cause of a problem.
  withoutLog(
    handle(readStatus, async ({ cluster = false }) => {
      const overview = cluster ? { version: VERSION, cluster: await currentOverview(context) } : {}
      // `state` stays `ready`: scripts read it to learn whether this manager takes calls.
      const conditions = context.conditions.list()
      const degraded = conditions.length > 0
      // Without a problem, the short answer has only the fields of the first release.
      return { ...statusOf(context), ...(cluster || degraded ? { degraded, conditions } : {}), ...overview }
    }),
  ),
  handle(readOverview, async () => await currentOverview(context)),
  {
    ...handle(readMetrics, () => ({ text: metricsOf(context) })),
    // Metrics must answer without the log, to report that it is unreachable.
    catchUp: async () => {
      if (await context.conditions.checkLog()) await context.store.upToDate()
    },
  },
]
