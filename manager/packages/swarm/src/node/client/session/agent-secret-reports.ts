import { joinSignals, whenAborted } from '@leastwise/base'
import { nextSessionBackoff, randomFraction } from '../../../client/backoff.ts'
import type { AskForSecrets, ListGrantedSecrets } from '../../../secret-report.ts'
import { isPermanentReportRefusal, isUnimplementedError } from '../../../wire/call-errors.ts'
import { encodeSecretReport } from '../../../wire/secret-report.ts'
import { errorCodeForEvent } from '../../../wire/status.ts'
import { runUnaryCall } from '../manager-link.ts'
import { createServiceIdentityCalls } from './agent-service-identities.ts'
import { createTaskIdentityRequester } from './agent-task-identities.ts'
import type { RunningSession } from './session-options.ts'

/** Options of {@link sendSecretReports}. */
export type SendSecretReportsOptions = Pick<
  RunningSession,
  'calls' | 'clock' | 'emit' | 'offers' | 'random' | 'sessionId' | 'signal' | 'worker'
>

/**
 * Sends the worker's secret reports until the session ends. Reports that did not arrive are sent again. A failure does
 * not end the session, because the node's tasks do not depend on the reports. If the manager does not implement the
 * call, the reports wait for the next session.
 */
export async function sendSecretReports(options: SendSecretReportsOptions): Promise<void> {
  const { calls, clock, random, emit, offers, signal } = options
  options.worker.onSession?.(
    createSecretRequester(options),
    createTaskIdentityRequester(options),
    createGrantLister(options),
  )
  options.worker.onIdentityCalls?.(createServiceIdentityCalls(options), signal)
  const queue = options.worker.secretReports
  for (let backoffMs = 0; queue !== undefined;) {
    const batch = await queue.take({ signal })
    try {
      const reports = batch.map(encodeSecretReport)
      if (!(await offers.offer(reports)))
        await runUnaryCall(signal, async (within) => await calls().secretReports.report({ reports }, within))
      backoffMs = 0
    } catch (error) {
      const code = errorCodeForEvent(error)
      if (isPermanentReportRefusal(error)) {
        for (const taskId of new Set(batch.map((report) => report.taskId)))
          emit({ type: 'report-refused', taskId, code })
        continue
      }
      queue.giveBack(batch)
      signal.throwIfAborted()
      if (code === 'NODE_EVICTED') throw error
      if (isUnimplementedError(error)) break
      backoffMs = nextSessionBackoff(backoffMs)
      await clock.sleep(backoffMs * randomFraction(random), { signal })
    }
  }
  await whenAborted(signal)
  signal.throwIfAborted()
}

/** Makes a call that ends with the session. Returns null if the manager does not implement the call. */
async function callIfImplemented<Answer>(
  session: AbortSignal,
  { signal }: { readonly signal: AbortSignal },
  call: Parameters<typeof runUnaryCall<Answer>>[1],
): Promise<Answer | null> {
  using both = joinSignals(session, signal)
  try {
    return await runUnaryCall(both.signal, call)
  } catch (error) {
    if (isUnimplementedError(error)) return null
    throw error
  }
}

/** Returns the function by which a worker asks for secrets in this session, until the signal fires. */
const createSecretRequester =
  ({ calls, sessionId, signal }: SendSecretReportsOptions): AskForSecrets =>
  async ({ readerId, names }, options) =>
    await callIfImplemented(signal, options, async (within) => {
      const answer = await calls().secretReports.ask({ sessionId, readerId, names: [...names] }, within)
      return answer.refusals
    })

const createGrantLister =
  ({ calls, sessionId, signal }: SendSecretReportsOptions): ListGrantedSecrets =>
  async (prefix, options) =>
    await callIfImplemented(signal, options, async (within) => {
      const answer = await calls().secretReports.listGranted({ sessionId, prefix }, within)
      return answer.names
    })
