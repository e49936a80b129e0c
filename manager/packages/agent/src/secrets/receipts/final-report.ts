import { createDeadline } from '@leastwise/base'
import { systemClock } from '@leastwise/base/node/clock.ts'

/** How long a closing node tries to tell its manager how its tasks have ended, or that it no longer uses its secrets. */
const FINAL_REPORT_TIMEOUT_MS = 2_000

/** Gives `report` a signal with the time limit. The timer ends with the report, so that it outlives no closed node. */
export async function awaitFinalReport(
  report: (options: { readonly signal: AbortSignal }) => Promise<unknown>,
): Promise<void> {
  using deadline = createDeadline(undefined, FINAL_REPORT_TIMEOUT_MS, systemClock)
  await report({ signal: deadline.signal })
}
