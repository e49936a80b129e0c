// Tells the machine's operator when the application fails to answer, and when it answers again.
import type { OpenIdentity } from 'leastwise/identity/node'
import { log } from './log.ts'

/** A removal cuts the connections of a machine, which learns the reason only with its next request. */
const REMOVAL_NOTICE_MS = 3000

export interface ConnectionLog {
  readonly failed: (message: string) => void
  readonly answered: () => void
}

export function createConnectionLog(identity: OpenIdentity): ConnectionLog {
  let hasReportedFailure = false
  let answerCount = 0
  function report(message: string, answerCountAtFailure: number): void {
    const isOver = answerCount > answerCountAtFailure
    if (isOver || identity.isEvicted === true) return
    hasReportedFailure = true
    log(message)
  }
  return {
    failed: (message) => {
      setTimeout(report, REMOVAL_NOTICE_MS, message, answerCount).unref()
    },
    answered: () => {
      answerCount += 1
      if (hasReportedFailure) log('connected to the application again')
      hasReportedFailure = false
    },
  }
}
