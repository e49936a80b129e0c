import { joinSignals, raceJobs, whenAborted } from '@leastwise/base'
import { createManagerClockSampler } from '../../../client/clock-readings.ts'
import { createHeartbeatPauseChooser } from '../../../client/heartbeat-pause.ts'
import { SwarmError } from '../../../errors.ts'
import type { Clock } from '../../../ports.ts'
import { encodeDescription } from '../../../wire/description.ts'
import { wireDurationToMs } from '../../../wire/duration.ts'
import { decodeSessionMessage } from '../../../wire/session-message.ts'
import { CALL_TIMEOUT_MS, runStreamingCall, runUnaryCall } from '../manager-link.ts'
import { followAssignments, reportTaskStatuses, sessionEndedError } from './agent-assignments.ts'
import { followEvictions } from './agent-evictions.ts'
import { publishOutput } from './agent-output.ts'
import { sendSecretReports } from './agent-secret-reports.ts'
import { createReportOffers } from './report-offers.ts'
import type { AgentSessionOptions, RunningSession } from './session-options.ts'

/** Shortest pause between heartbeats, whatever the manager asks for, in milliseconds. */
const MIN_HEARTBEAT_MS = 50

/** Longest pause between heartbeats, in milliseconds. */
const MAX_HEARTBEAT_MS = 60_000

/**
 * A timer that is this many milliseconds late shows that the process was stalled and could not serve its connections.
 */
const STALL_THRESHOLD_MS = 1000

/**
 * Returns a function that checks whether much more than `expectedMs` has passed since this call. If so, this process
 * was stalled and has not read its input yet. A timeout then does not mean that the manager has failed.
 */
function createProcessStallDetector(clock: Clock, expectedMs: number): () => boolean {
  const startedAt = clock.now()
  return () => clock.now() - startedAt > expectedMs + STALL_THRESHOLD_MS
}

async function sendHeartbeats({
  calls,
  sessionId,
  clock,
  random,
  onManagerTime,
  timeTickets,
  onCutOff,
  signal,
}: RunningSession): Promise<void> {
  const pauseAfter = createHeartbeatPauseChooser(random)
  const readings =
    onManagerTime === undefined ? null : createManagerClockSampler(clock, onManagerTime, timeTickets?.isWanted)
  for (let pauseMs = 0; ;) {
    const request = readings?.begin(pauseMs) === true ? { sessionId, wantsTime: true } : { sessionId }
    const wasStalled = createProcessStallDetector(clock, CALL_TIMEOUT_MS)
    const answer = await runUnaryCall(
      signal,
      async (options) => await calls().dispatcher.heartbeat(request, options),
    ).catch((error: unknown) => {
      if (!wasStalled()) throw error
      return null
    })
    // The heartbeat failed while this process was stalled, so it is sent again. The manager keeps a session for several
    // heartbeat periods.
    if (answer === null) continue
    if (answer.timeTicket !== undefined) timeTickets?.take(answer.timeTicket)
    readings?.end(answer.timeMs)
    if (answer.isCutOff === true) onCutOff()
    const ms = Math.min(MAX_HEARTBEAT_MS, Math.max(MIN_HEARTBEAT_MS, wireDurationToMs(answer.period, 'manager')))
    pauseMs = pauseAfter(ms)
    await clock.sleep(pauseMs, { signal })
  }
}

/**
 * Sends the node's description with an extra heartbeat whenever the worker's labels change, until the session ends. A
 * manager that does not know the description field treats the call as an ordinary heartbeat.
 */
async function sendChangedLabels({ calls, description, sessionId, signal, worker }: RunningSession): Promise<void> {
  const source = worker.labels
  if (source === undefined) {
    await whenAborted(signal)
    signal.throwIfAborted()
    return
  }
  for (let sent = description.labels; ;) {
    signal.throwIfAborted()
    const labels = { ...description.labels, ...source.current() }
    if (JSON.stringify(labels) === JSON.stringify(sent)) await source.changed({ signal })
    else {
      const request = { sessionId, description: encodeDescription({ ...description, labels }) }
      await runUnaryCall(signal, async (options) => await calls().dispatcher.heartbeat(request, options))
      sent = labels
    }
  }
}

async function followEvictionsIfConfigured({ evictions, ...running }: RunningSession): Promise<void> {
  if (evictions !== null) await followEvictions({ ...running, evictions })
  else {
    await whenAborted(running.signal)
    running.signal.throwIfAborted()
  }
}

/**
 * Waits for the first message of the session stream, with a timeout. The stream has no deadline and heartbeats have not
 * started yet, so a silent manager would otherwise block the node. The timeout begins again when the handshake is
 * complete, because a busy manager has done most of its work for the session by then.
 */
async function waitForFirstMessage<T>(
  messages: AsyncIterator<T, void>,
  { clock, startTimeoutMs, streams }: Pick<AgentSessionOptions, 'clock' | 'startTimeoutMs' | 'streams'>,
  signal: AbortSignal,
) {
  using waiting = joinSignals(signal)
  const waitForTimeout = async (): Promise<void> => {
    const began = clock.now()
    let handshakeMs = 0
    streams.open?.().then(
      () => {
        handshakeMs = Math.min(clock.now() - began, startTimeoutMs)
      },
      () => undefined,
    )
    for (let leftMs = startTimeoutMs; leftMs > 0; handshakeMs = 0) {
      const wasStalled = createProcessStallDetector(clock, leftMs)
      await clock.sleep(leftMs, { signal: waiting.signal })
      leftMs = wasStalled() ? startTimeoutMs : handshakeMs
    }
  }
  const late = waitForTimeout().then(() => {
    throw new SwarmError('MANAGER_UNREACHABLE', 'manager did not begin the session in time, register again')
  })
  try {
    return await Promise.race([messages.next(), late])
  } finally {
    late.catch(() => undefined)
    waiting.abort(signal.reason)
  }
}

/**
 * Runs one session from registration to its end. It always throws the error that ended the session.
 *
 * Heartbeats, assignments and reports run beside the session stream. The first failure stops all of them.
 */
export async function runSession(options: AgentSessionOptions): Promise<void> {
  const { address, streams, description, lastSessionId, leavesCutOffManager, takeOver, emit, onNotice } = options
  const request = { description: encodeDescription(description), sessionId: lastSessionId, leavesCutOffManager }
  using scope = joinSignals(options.signal)
  const messages = runStreamingCall(scope.signal, (callOptions) => streams.dispatcher.session(request, callOptions))
  try {
    const first = await waitForFirstMessage(messages, options, scope.signal)
    if (first.done === true) throw sessionEndedError()
    const notice = decodeSessionMessage(first.value)
    await takeOver()
    emit({ type: 'session', sessionId: notice.sessionId, address })
    await onNotice(notice)
    const listen = async (signal: AbortSignal): Promise<void> => {
      // The stream was opened before this job started, so the job's abort signal must be forwarded to the stream.
      signal.addEventListener(
        'abort',
        () => {
          scope.abort(signal.reason)
        },
        { once: true },
      )
      for await (const message of messages) await onNotice(decodeSessionMessage(message))
      throw sessionEndedError()
    }
    const { sessionId } = notice
    const offers = createReportOffers()
    const jobs = [
      sendHeartbeats,
      sendChangedLabels,
      followAssignments,
      reportTaskStatuses,
      publishOutput,
      followEvictionsIfConfigured,
      sendSecretReports,
    ]
    await raceJobs(options.signal, [
      listen,
      ...jobs.map((job) => async (signal: AbortSignal) => {
        await job({ ...options, sessionId, offers, signal })
      }),
    ])
  } finally {
    scope.abort(sessionEndedError())
    await messages.return().catch(() => undefined)
  }
}
