import { create } from '@bufbuild/protobuf'
import {
  type UpdateTaskStatusRequest,
  type UpdateTaskStatusRequest_TaskStatusUpdate,
  UpdateTaskStatusRequest_TaskStatusUpdateSchema,
} from '../gen/docker/swarmkit/v1/dispatcher_pb.ts'
import type { TaskStatusUpdate } from '../task.ts'
import { toWireDuration, wireDurationToMs } from './duration.ts'
import { taskStateCodec } from './enum-codecs.ts'
import {
  decodeTruncatedText,
  encodeTruncatedText,
  malformedFieldError,
  requireField,
  validateIdField,
} from './fields.ts'
import { MAX_REQUEST_BYTES, MAX_STATUS_UPDATES, MAX_TEXT_CHARS } from './limits.ts'

const isInt32 = (value: number): boolean => value === (value | 0)

/** Encodes the status of one task. An exit code or process id that does not fit into 32 bits is left out. */
export function encodeTaskStatus(update: TaskStatusUpdate): UpdateTaskStatusRequest_TaskStatusUpdate {
  const { taskId, state, at, message, error } = update
  // Numbers that do not fit into 32 bits are omitted, because a report that cannot be encoded would end every session
  // of the node. If the exit code is omitted, the process id is omitted too. Otherwise the manager would read the
  // missing exit code as 0.
  const isCodeLost = update.exitCode !== null && !isInt32(update.exitCode)
  const exitCode = isCodeLost ? null : update.exitCode
  const pid = isCodeLost || !isInt32(update.pid) ? 0 : update.pid
  return create(UpdateTaskStatusRequest_TaskStatusUpdateSchema, {
    taskId,
    status: {
      state: taskStateCodec.encode(state),
      timestamp: toWireDuration(at),
      message: encodeTruncatedText(message),
      err: encodeTruncatedText(error),
      ...(exitCode === null && pid === 0
        ? {}
        : { runtimeStatus: { case: 'container' as const, value: { pid, exitCode: exitCode ?? 0 } } }),
    },
  })
}

/**
 * The limits for one call: the number of status updates, and their total number of characters. Both are far below the
 * manager's limits.
 */
const MAX_TASK_STATUSES_PER_CALL = 1000
const MAX_STATUS_TEXT_CHARS_PER_CALL = MAX_REQUEST_BYTES / 8

/** Splits status updates into batches that each fit into one call. */
export function* splitStatusesIntoBatches(
  updates: readonly TaskStatusUpdate[],
): Generator<readonly TaskStatusUpdate[], void, void> {
  let batch: TaskStatusUpdate[] = []
  let chars = 0
  for (const update of updates) {
    batch.push(update)
    chars += Math.min(MAX_TEXT_CHARS, update.message.length) + Math.min(MAX_TEXT_CHARS, update.error.length)
    if (batch.length < MAX_TASK_STATUSES_PER_CALL && chars < MAX_STATUS_TEXT_CHARS_PER_CALL) continue
    yield batch
    batch = []
    chars = 0
  }
  if (batch.length > 0) yield batch
}

/** The states of a task that has ended. Only in these states is the exit code meaningful. */
const ENDED_STATES: ReadonlySet<string> = new Set(['complete', 'failed', 'shutdown'])

function decodeTaskStatus(update: UpdateTaskStatusRequest_TaskStatusUpdate): TaskStatusUpdate {
  const status = requireField(update.status, 'caller', 'task status')
  const state = taskStateCodec.decode(status.state, 'caller')
  const container = status.runtimeStatus.case === 'container' ? status.runtimeStatus.value : undefined
  return {
    taskId: validateIdField(update.taskId, 'caller', 'task id'),
    state,
    at: wireDurationToMs(status.timestamp, 'caller'),
    message: decodeTruncatedText(status.message),
    error: decodeTruncatedText(status.err),
    exitCode: container === undefined || !ENDED_STATES.has(state) ? null : container.exitCode,
    pid: container?.pid ?? 0,
  }
}

/**
 * Reads a node's task statuses. An unreadable status is skipped instead of refused. After a refusal, a stock Docker
 * engine would end its session and send the status again.
 *
 * @throws {@link SwarmError} `REQUEST_MALFORMED` when there are too many.
 */
export function decodeTaskStatuses(request: UpdateTaskStatusRequest): readonly TaskStatusUpdate[] {
  if (request.updates.length > MAX_STATUS_UPDATES) throw malformedFieldError('caller', 'number of updates')
  return request.updates.flatMap((update) => {
    try {
      return [decodeTaskStatus(update)]
    } catch {
      return []
    }
  })
}
