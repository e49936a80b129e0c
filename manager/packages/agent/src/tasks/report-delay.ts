/**
 * How long a worker holds back a report that can wait. A task that ends within this time costs the manager one write to
 * its log, in place of up to five.
 */
export const REPORT_DELAY_MS = 10

/** Holds reports back for a moment, so that several of them reach the manager together. */
export interface ReportDelay {
  /** Calls `send` after the delay, or at the next `flush`. The order of the calls is kept. */
  readonly later: (send: () => void) => void
  /** Sends all waiting reports now. */
  readonly flush: () => void
}

/** @param delayMs - With 0, each report is sent at once. */
export function createReportDelay(delayMs: number): ReportDelay {
  const waiting: (() => void)[] = []
  let timer: NodeJS.Timeout | null = null
  const flush = (): void => {
    if (timer !== null) clearTimeout(timer)
    timer = null
    for (const send of waiting.splice(0)) send()
  }
  return {
    flush,
    later: (send) => {
      waiting.push(send)
      if (delayMs === 0) flush()
      else timer ??= setTimeout(flush, delayMs)
    },
  }
}
