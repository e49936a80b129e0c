import type { ManagerStatus, MetricsAnswer, OverviewAnswer } from '../answers/health.ts'
import type { OperationCaller, Place, Reading } from '../calls/caller.ts'
import type { CallOperation, NoFields, ReadOperation, StreamOperation } from '../calls/operation.ts'
import type { ManagerEvent } from '../events/events.ts'

export const readStatus: CallOperation<{ readonly cluster?: boolean }, ManagerStatus> = {
  path: 'status',
  form: 'call',
  needs: 'read',
  method: 'status',
  fields: { cluster: { kind: 'boolean', optional: true, isSetByMethod: true } },
}

export const readOverview: CallOperation<NoFields, OverviewAnswer> = {
  path: 'cluster/overview',
  form: 'call',
  needs: 'read',
  method: { reason: 'the answer of `status` includes it' },
  fields: {},
}

export const readMetrics: ReadOperation<NoFields, MetricsAnswer> = {
  path: 'metrics',
  form: 'read',
  needs: 'read',
  method: 'metrics',
  fields: {},
}

export const followEvents: StreamOperation<{ readonly follow?: boolean }, ManagerEvent> = {
  path: 'events',
  form: 'stream',
  needs: 'read',
  method: 'events',
  inQuery: true,
  fields: {
    follow: {
      kind: 'presence',
      optional: true,
      isSetByMethod: true,
      flag: '--follow',
      help: 'keep printing new events',
    },
  },
}

/** The methods that report the health of a manager and its cluster. */
export interface HealthMethods<Where extends Place = 'here'> {
  /**
   * Reports the state of this manager, and the problems that need an operator's attention. The call also works while
   * the log is unreachable.
   *
   * @example
   * ```ts
   * const { state, degraded, cluster } = await manager.status()
   * assert.deepEqual([state, degraded, cluster?.managers.length], ['ready', false, 1])
   * ```
   */
  readonly status: () => Promise<ManagerStatus>
  /**
   * Returns counters and gauges in the text format of Prometheus. Serve the text with the content type
   * `text/plain; version=0.0.4`.
   */
  readonly metrics: () => Reading<Where, string>
}

export const createHealthMethods = <Where extends Place>({
  call,
  read,
}: OperationCaller<Where>): HealthMethods<Where> => ({
  status: async (...options) => await call(readStatus, { cluster: true }, ...options),
  metrics: () => read(readMetrics, {}, ({ text }) => text),
})
