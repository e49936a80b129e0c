import type { SecretReport } from '../../../gen/leastwise/v1/secret_reports_pb.ts'

/** More reports get a call of their own, so that a call with task statuses stays below the size limit. */
const MAX_OFFERED_REPORTS = 100

/** Secret reports that a call with task statuses may carry. */
interface ReportOffer {
  readonly reports: SecretReport[]
  /** Call it once the call has ended, with whether the manager has accepted the reports. */
  readonly settle: (isAccepted: boolean) => void
}

/**
 * Lets secret reports travel with task statuses that are sent at the same moment. The end of a task then costs one call
 * and one flush of the manager's log, in place of two.
 */
export interface ReportOffers {
  /** Resolves with true if the manager has accepted the reports. Otherwise they need a call of their own. */
  readonly offer: (reports: SecretReport[]) => Promise<boolean>
  /** Takes the reports that were offered in this turn of the event loop. */
  readonly take: () => Promise<ReportOffer | null>
}

export function createReportOffers(): ReportOffers {
  let open: ReportOffer | null = null
  /** After one offer has failed, the session makes no other. Docker's managers ignore each offer. */
  let wasDeclined = false
  return {
    offer: async (reports) => {
      if (wasDeclined || reports.length > MAX_OFFERED_REPORTS) return false
      return await new Promise((resolve) => {
        const settle = (isAccepted: boolean): void => {
          wasDeclined = !isAccepted
          resolve(isAccepted)
        }
        const own = { reports, settle }
        open = own
        setImmediate(() => {
          if (open !== own) return
          open = null
          resolve(false)
        })
      })
    },
    take: async () => {
      // A worker adds the reports and the status together. This lets the job that offers the reports run first.
      await new Promise((resolve) => process.nextTick(resolve))
      const taken = open
      open = null
      return taken
    },
  }
}
