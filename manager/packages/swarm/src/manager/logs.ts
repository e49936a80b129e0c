import type { ServiceImpl } from '@connectrpc/connect'
import { requireCaller } from '../access.ts'
import type {
  LogBroker as LogBrokerService,
  PublishLogsMessage,
  SubscriptionMessage,
} from '../gen/docker/swarmkit/v1/log_broker_pb.ts'
import type { Logs } from '../gen/leastwise/v1/logs_pb.ts'
import type { LogSubscription, PublishedLogs, TaskOutput } from '../task-output.ts'
import { validateIdField } from '../wire/fields.ts'
import { decodeOutputRange, decodePublishedLogs, encodeOutput, encodeSubscription } from '../wire/task-output.ts'
import type { LogBroker } from './log-broker.ts'
import { OneStreamPerNode, ServerStream } from './server-stream.ts'

// Specification: output of tasks
// - subscription: In `ListenSubscriptions` the manager names a subscription and a task. The node answers with one call
//   of `PublishLogs`. A message for another node, task or subscription is refused with `REQUEST_MALFORMED`.
// - time: Each piece has a later time than the one before, to the microsecond.
// - gaps: The attribute `leastwise-missed` says that earlier output is gone (`some`), or that the node does not know
//   the task (`all`).
// - other managers: Another manager reads through `leastwise.v1.Logs/Read`.
// - no broker: A manager without a `LogBroker` keeps the stream open, because Docker's engines end the session with it.

async function* decodePublishedMessages(
  nodeId: string,
  messages: AsyncIterable<PublishLogsMessage>,
): AsyncGenerator<PublishedLogs> {
  for await (const message of messages) yield decodePublishedLogs(nodeId, message)
}

const toSubscriptionMessages = (subscription: LogSubscription): readonly SubscriptionMessage[] => [
  encodeSubscription(subscription),
]

/** Sends log subscriptions to nodes, and receives the output of their tasks. */
export function logBrokerService(logs: LogBroker): ServiceImpl<typeof LogBrokerService> {
  const streams = new OneStreamPerNode('log subscriptions')
  return {
    listenSubscriptions: (_request, context) =>
      new ServerStream(context, (stream) => {
        const { nodeId } = requireCaller(context)
        stream.replace(streams, nodeId)
        return { values: logs.subscriptions(nodeId), encode: toSubscriptionMessages }
      }),
    publishLogs: async (messages, context) => {
      const { nodeId } = requireCaller(context)
      await logs.publish(nodeId, decodePublishedMessages(nodeId, messages))
      return {}
    },
  }
}

/** Serves task output to another manager. The output comes from a node that is connected to the local manager. */
export function logsService(logs: LogBroker): ServiceImpl<typeof Logs> {
  return {
    read: (request, context) =>
      new ServerStream(context, ({ signal }) => {
        const nodeId = validateIdField(request.nodeId, 'caller', 'node id')
        const taskId = validateIdField(request.taskId, 'caller', 'task id')
        return {
          values: logs.read({ nodeId, taskId }, { ...decodeOutputRange(request.options), signal }),
          encode: (output: TaskOutput) => [{ message: encodeOutput(nodeId, output) }],
        }
      }),
  }
}
