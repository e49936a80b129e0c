import { createManagerClockSampler } from '../../client/clock-readings.ts'
import { type ManagerLink, runUnaryCall } from './manager-link.ts'
import type { RunAgentOptions } from './run-agent-options.ts'

/** Reads the manager's clock without a session. A failure is ignored, because Docker's managers refuse the call. */
export async function askManagerTime(
  { dispatcher }: ManagerLink,
  { clock, onManagerTime, timeTickets }: Pick<RunAgentOptions, 'clock' | 'onManagerTime' | 'timeTickets'>,
  signal: AbortSignal,
): Promise<void> {
  if (onManagerTime === undefined) return
  const reading = createManagerClockSampler(clock, onManagerTime)
  reading.begin(0)
  const asking = runUnaryCall(signal, async (options) => await dispatcher.heartbeat({ wantsTime: true }, options))
  const answer = await asking.catch(() => null)
  if (answer?.timeMs === undefined) return
  if (answer.timeTicket !== undefined) timeTickets?.take(answer.timeTicket)
  reading.end(answer.timeMs)
}
