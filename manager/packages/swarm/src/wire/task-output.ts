import { create } from '@bufbuild/protobuf'
import {
  type LogMessage,
  LogMessageSchema,
  LogStream,
  type LogSubscriptionOptions,
  LogSubscriptionOptionsSchema,
  type PublishLogsMessage,
  type SubscriptionMessage,
  SubscriptionMessageSchema,
} from '../gen/docker/swarmkit/v1/log_broker_pb.ts'
import type { LogSubscription, OutputRange, PublishedLogs, TaskOutput } from '../task-output.ts'
import { malformedFieldError, requireField, toSafeNumber, validateIdField } from './fields.ts'

/**
 * The message attribute by which a Leastwise node reports missing output, as in {@link TaskOutput}. Stock Docker
 * engines do not send it, and ignore it.
 */
const MISSED_OUTPUT_ATTRIBUTE = 'leastwise-missed'

const MICROS_PER_SECOND = 1_000_000

function toWireTimestamp(at: number): { readonly seconds: bigint; readonly nanos: number } {
  const micros = Math.round(at * 1000)
  const seconds = Math.floor(micros / MICROS_PER_SECOND)
  return { seconds: BigInt(seconds), nanos: (micros - seconds * MICROS_PER_SECOND) * 1000 }
}

function wireTimestampToMs(instant: { readonly seconds: bigint; readonly nanos: number } | undefined): number {
  if (instant === undefined) return 0
  const seconds = toSafeNumber(instant.seconds, 'caller', 'instant')
  return (seconds * MICROS_PER_SECOND + Math.trunc(instant.nanos / 1000)) / 1000
}

/** Encodes a piece of output of one of this node's tasks. */
export const encodeOutput = (nodeId: string, { taskId, stream, at, data, missed }: TaskOutput): LogMessage =>
  create(LogMessageSchema, {
    context: { nodeId, taskId },
    timestamp: toWireTimestamp(at),
    stream: stream === 'stdout' ? LogStream.STDOUT : LogStream.STDERR,
    data,
    attrs: missed === undefined ? [] : [{ key: MISSED_OUTPUT_ATTRIBUTE, value: missed }],
  })

/**
 * Reads a piece of output of a node's task.
 *
 * @throws {@link SwarmError} `REQUEST_MALFORMED`, also for the output of another node.
 */
export function decodeOutput(nodeId: string, { context, timestamp, stream, data, attrs }: LogMessage): TaskOutput {
  const { nodeId: from, taskId } = requireField(context, 'caller', 'origin of the output')
  // A node may send only its own output. The node id from the caller's certificate is trusted, and the id in the
  // message is not.
  if (from !== nodeId) throw malformedFieldError('caller', 'node of the output')
  const missed = attrs.find(({ key }) => key === MISSED_OUTPUT_ATTRIBUTE)?.value
  return {
    taskId: validateIdField(taskId, 'caller', 'task id'),
    stream: stream === LogStream.STDERR ? 'stderr' : 'stdout',
    at: wireTimestampToMs(timestamp),
    data,
    ...(missed === undefined ? {} : { missed: missed === 'all' ? 'all' : 'some' }),
  }
}

/**
 * Decodes a message with task output from a node.
 *
 * @throws {@link SwarmError} `REQUEST_MALFORMED`, also for the output of another node.
 */
export const decodePublishedLogs = (nodeId: string, message: PublishLogsMessage): PublishedLogs => ({
  subscriptionId: validateIdField(message.subscriptionId, 'caller', 'subscription id'),
  outputs: message.messages.map((each) => decodeOutput(nodeId, each)),
  close: message.close,
})

export const encodeOutputRange = ({ since, follow }: OutputRange): LogSubscriptionOptions =>
  create(LogSubscriptionOptionsSchema, { follow, ...(since === 0 ? {} : { since: toWireTimestamp(since) }) })

export const decodeOutputRange = (options: LogSubscriptionOptions | undefined): OutputRange => ({
  since: wireTimestampToMs(options?.since),
  follow: options?.follow === true,
})

export const encodeSubscription = ({ id, taskIds, close, ...range }: LogSubscription): SubscriptionMessage =>
  create(SubscriptionMessageSchema, {
    id,
    selector: { taskIds: [...taskIds] },
    options: encodeOutputRange(range),
    close,
  })

/**
 * Reads a manager's subscription. Docker's managers may select whole services or nodes. Those selectors are ignored,
 * and nothing is published for them.
 */
export const decodeSubscription = ({ id, selector, options, close }: SubscriptionMessage): LogSubscription => ({
  id,
  taskIds: selector?.taskIds ?? [],
  ...decodeOutputRange(options),
  close,
})
