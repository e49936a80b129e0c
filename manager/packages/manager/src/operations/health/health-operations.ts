import { readMetrics, readOverview, readStatus, type StatusAnswer } from '@leastwise/contract'
import { VERSION } from '@leastwise/contract/version'
import { defineHandler, type OperationHandler, withoutReadingLogFirst } from '../handler.ts'
import type { OperationContext } from '../operation-context.ts'
import { formatMetrics } from './metrics.ts'
import { buildOverviewWithLiveWarnings } from './overview.ts'

/** The short status of an unlocked manager. */
export const toStatusAnswer = ({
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

export const createHealthHandlers = (context: OperationContext): readonly OperationHandler[] => [
  // The status does not wait for the shared log, since the log or another manager may be the cause of a problem.
  withoutReadingLogFirst(
    defineHandler(readStatus, async ({ cluster = false }) => {
      const overview = cluster ? { version: VERSION, cluster: await buildOverviewWithLiveWarnings(context) } : {}
      // Health conditions do not change `state`, because scripts check for `ready` to learn whether this manager
      // accepts calls.
      const conditions = context.conditions.list()
      const degraded = conditions.length > 0
      // The short status mentions conditions only if there is one.
      return { ...toStatusAnswer(context), ...(cluster || degraded ? { degraded, conditions } : {}), ...overview }
    }),
  ),
  defineHandler(readOverview, async () => await buildOverviewWithLiveWarnings(context)),
  {
    ...defineHandler(readMetrics, () => ({ text: formatMetrics(context) })),
    // Metrics must be available even while the log is unreachable, so that they can report that outage.
    catchUp: async () => {
      if (await context.conditions.checkLog()) await context.store.upToDate()
    },
  },
]
