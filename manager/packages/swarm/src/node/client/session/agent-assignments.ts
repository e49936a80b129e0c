import { iterateUntilAborted, joinSignals, whenAborted } from '@leastwise/base'
import { nextSessionBackoff, randomFraction } from '../../../client/backoff.ts'
import { SwarmError } from '../../../errors.ts'
import type { TaskStatusUpdate, UnreadableItem } from '../../../task.ts'
import {
  ASSIGNMENT_PARTS_HEADER,
  createAssignmentSetAssembler,
  NO_FAILURE_HEADER_VALUE,
} from '../../../wire/assignment-parts.ts'
import { decodeAssignmentSet } from '../../../wire/assignments.ts'
import { isPermanentReportRefusal } from '../../../wire/call-errors.ts'
import { isId } from '../../../wire/fields.ts'
import { errorCodeForEvent, errorCodeOf } from '../../../wire/status.ts'
import { encodeTaskStatus, splitStatusesIntoBatches } from '../../../wire/task-status.ts'
import { runStreamingCall, runUnaryCall } from '../manager-link.ts'
import type { RunningSession } from './session-options.ts'

async function sendStatuses(running: RunningSession, statuses: readonly TaskStatusUpdate[]): Promise<void> {
  const { calls, sessionId, emit, offers, signal } = running
  for (const batch of splitStatusesIntoBatches(statuses)) {
    const offer = await offers.take()
    try {
      const offered = offer === null ? {} : { secretReports: { reports: offer.reports } }
      const request = { sessionId, updates: batch.map(encodeTaskStatus), sentAt: running.clock.now(), ...offered }
      const answer = await runUnaryCall(
        signal,
        async (options) => await calls().dispatcher.updateTaskStatus(request, options),
      )
      offer?.settle(answer.hasAcceptedReports === true)
    } catch (error) {
      offer?.settle(false)
      if (!isPermanentReportRefusal(error)) throw error
      // A refused batch is sent again, one status at a time. A single refused status is not retried. The manager would
      // refuse that status again, and each refusal would end the session for all tasks.
      if (batch.length > 1) for (const status of batch) await sendStatuses(running, [status])
      else for (const { taskId } of batch) emit({ type: 'report-refused', taskId, code: errorCodeForEvent(error) })
    }
  }
}

/** Reports the assignments that this node cannot read, to the manager and to the host application. */
async function reportUnreadableAssignments(
  running: RunningSession,
  unreadable: readonly UnreadableItem[],
): Promise<void> {
  for (const { kind, id, reason } of unreadable) running.emit({ type: 'assignment-unreadable', kind, id, reason })
  await sendStatuses(
    running,
    unreadable.flatMap(({ kind, id, reason }) =>
      kind === 'task' && isId(id)
        ? [
            {
              taskId: id,
              state: 'rejected',
              at: running.clock.now(),
              message: 'rejected',
              error: reason,
              exitCode: null,
              pid: 0,
            },
          ]
        : [],
    ),
  )
}

async function readAssignmentStream(running: RunningSession, lastFailure: string): Promise<void> {
  const { streams, calls, sessionId, worker, emit, signal } = running
  using stream = joinSignals(signal)
  // Asks the manager whether the session is still alive, by sending an empty task status report. Every manager checks
  // the session id of a report, even if the report is empty.
  const confirm = async (options: { readonly signal: AbortSignal }): Promise<void> => {
    using both = joinSignals(stream.signal, options.signal)
    both.signal.throwIfAborted()
    const request = { sessionId, updates: [], sentAt: running.clock.now() }
    await runUnaryCall(both.signal, async (sent) => await calls().dispatcher.updateTaskStatus(request, sent))
  }
  let cursor = ''
  const whole = createAssignmentSetAssembler()
  const headers = { [ASSIGNMENT_PARTS_HEADER]: lastFailure }
  const open = (options: { signal: AbortSignal }) =>
    streams.dispatcher.assignments({ sessionId }, { ...options, headers })
  try {
    for await (const message of runStreamingCall(signal, open)) {
      const next = decodeAssignmentSet(message)
      if (next.appliesTo !== cursor)
        throw new SwarmError('ASSIGNMENT_GAP', 'assignment set does not follow the one before, the stream restarts')
      cursor = next.resultsIn
      await reportUnreadableAssignments(running, next.unreadable ?? [])
      const set = whole(next)
      if (set === null) continue
      const { confirmedAt } = message
      await worker.applyAssignments(set, { signal, confirm, ...(confirmedAt === undefined ? {} : { confirmedAt }) })
      emit({ type: 'assignments', kind: set.kind, resultsIn: set.resultsIn, changes: set.changes.length })
    }
  } finally {
    stream.abort(sessionEndedError())
  }
  throw new SwarmError('MANAGER_UNREACHABLE', 'manager ended the assignment stream')
}

/**
 * The error codes which mean that the session has ended. Any other code means that an assignment set could not be
 * applied.
 */
const SESSION_ENDED_CODES: ReadonlySet<string> = new Set([
  'MANAGER_REFUSED',
  'MANAGER_UNREACHABLE',
  'MANAGER_UNTRUSTED',
  'NODE_EVICTED',
  'SESSION_REPLACED',
  'SESSION_UNKNOWN',
])

/** Applies the manager's assignments until the session ends. After a failed set, it opens the stream again. */
export async function followAssignments(running: RunningSession): Promise<void> {
  const { clock, random, emit, signal } = running
  let lastFailure = NO_FAILURE_HEADER_VALUE
  for (let backoffMs = 0; ;) {
    try {
      await readAssignmentStream(running, lastFailure)
    } catch (error) {
      signal.throwIfAborted()
      const code = errorCodeOf(error) ?? 'WORKER_FAILED'
      if (SESSION_ENDED_CODES.has(code)) throw error
      lastFailure = code
      backoffMs = nextSessionBackoff(backoffMs)
      const retryInMs = backoffMs * randomFraction(random)
      emit({ type: 'assignments-failed', code, retryInMs })
      await clock.sleep(retryInMs, { signal })
    }
  }
}

/** Sends the statuses of the node's tasks to the manager until the session ends. */
export async function reportTaskStatuses(running: RunningSession): Promise<void> {
  const { worker, signal } = running
  for await (const batch of iterateUntilAborted(worker.taskStatuses({ signal }), signal))
    await sendStatuses(running, batch)
  // The application has no more statuses to report. Wait for the abort, because returning would end the session.
  await whenAborted(signal)
  signal.throwIfAborted()
}

export const sessionEndedError = (): SwarmError =>
  new SwarmError('MANAGER_UNREACHABLE', 'manager ended the session, register again')
