import { readMonotonic } from '@leastwise/base'
import type { Clock } from '../ports.ts'
import type { Session } from './sessions.ts'

// Specification: rules of a session
// - confirmation: Our nodes start a task only within a second after they have sent a report that confirms its set. An
//   empty report confirms the earlier sets. Each answered report confirms the later sets that repeat its `sent_at`.

/**
 * How long after its arrival a report confirms new sets. The node checks the same bound, but the clock of a paused
 * virtual machine may stand still.
 */
const REPORT_CONFIRMS_FOR_MS = 1000

/** Remembers the last answered report of each session. An assignment set that is made later is newer than the report. */
export interface AnsweredReports {
  /**
   * Call it when a report arrives. Call the returned function when the host application has taken the report.
   *
   * @param sentAt - The time in the report. Docker engines send none.
   */
  readonly arrived: (session: Session, sentAt: number | undefined) => () => void
  /** Returns the time in the report that confirms a set which is made now. */
  readonly confirmedAt: (session: Session) => number | undefined
}

export function createAnsweredReports(clock: Clock): AnsweredReports {
  const reports = new WeakMap<Session, { readonly sentAt: number; readonly arrivedAt: number }>()
  return {
    arrived: (session, sentAt) => {
      const arrivedAt = readMonotonic(clock)
      return () => {
        if (sentAt !== undefined) reports.set(session, { sentAt, arrivedAt })
      }
    },
    confirmedAt: (session) => {
      const report = reports.get(session)
      if (report === undefined) return undefined
      return Math.abs(readMonotonic(clock) - report.arrivedAt) <= REPORT_CONFIRMS_FOR_MS ? report.sentAt : undefined
    },
  }
}
