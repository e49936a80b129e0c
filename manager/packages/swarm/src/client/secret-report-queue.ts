import { copyData } from '@leastwise/base'
import { createTrigger } from '@leastwise/membership/renewal/trigger.ts'
import type { SecretReport } from '../secret-report.ts'
import { MAX_SECRET_REPORTS } from '../wire/limits.ts'

/** The largest number of reports that wait for a manager. Beyond it, the oldest are dropped. */
export const MAX_WAITING_REPORTS = 10_000

/** Holds a node's secret reports, in order, until a manager has received them. */
export interface SecretReportQueue {
  /** Adds reports. The worker calls this method. */
  readonly add: (reports: readonly SecretReport[]) => void
  /** Called by the agent. Waits for reports, and returns as many as fit into one message. */
  readonly take: (options: { readonly signal: AbortSignal }) => Promise<readonly SecretReport[]>
  /** Called by the agent for reports that were not delivered. They go to the front of the queue. */
  readonly giveBack: (reports: readonly SecretReport[]) => void
}

/** Creates an empty queue. The queue keeps its reports from one session of the agent to the next. */
export function createSecretReportQueue(): SecretReportQueue {
  const waiting: SecretReport[] = []
  const reportsAdded = createTrigger()
  const trimAndWake = (): void => {
    waiting.splice(0, waiting.length - MAX_WAITING_REPORTS)
    reportsAdded.request()
  }
  return {
    add: (reports) => {
      for (const report of reports) waiting.push(copyData(report))
      trimAndWake()
    },
    take: async ({ signal }) => {
      while (waiting.length === 0) await reportsAdded.wake({ signal })
      return waiting.splice(0, MAX_SECRET_REPORTS)
    },
    giveBack: (reports) => {
      waiting.unshift(...copyData(reports))
      trimAndWake()
    },
  }
}
