import { create } from '@bufbuild/protobuf'
import { iterateUntilAborted, type JoinedSignal, joinSignals, whenAborted } from '@leastwise/base'
import { nextSessionBackoff, randomFraction } from '../../../client/backoff.ts'
import { type PublishLogsMessage, PublishLogsMessageSchema } from '../../../gen/docker/swarmkit/v1/log_broker_pb.ts'
import type { LogSubscription, TaskOutput } from '../../../task-output.ts'
import { isUnimplementedError } from '../../../wire/call-errors.ts'
import { decodeSubscription, encodeOutput } from '../../../wire/task-output.ts'
import { runStreamingCall } from '../manager-link.ts'
import type { AgentSessionOptions } from './session-options.ts'

/** Options of {@link publishOutput}. */
export type PublishOutputOptions = Pick<
  AgentSessionOptions,
  'clock' | 'nodeId' | 'random' | 'signal' | 'streams' | 'worker'
>

const subscriptionEndedError = (): DOMException => new DOMException('the log subscription has ended', 'AbortError')

/**
 * Returns the message which says that the node no longer knows the task. The message distinguishes an unknown task from
 * a task that has printed nothing.
 */
const outputForUnknownTask = (taskId: string): TaskOutput => ({
  taskId,
  stream: 'stderr',
  at: 0,
  data: new Uint8Array(),
  missed: 'all',
})

async function* readSubscribedOutput(
  { nodeId, worker }: PublishOutputOptions,
  { id: subscriptionId, taskIds, since, follow }: LogSubscription,
  signal: AbortSignal,
): AsyncGenerator<PublishLogsMessage, void, void> {
  const part = (outputs: readonly TaskOutput[], close = false): PublishLogsMessage =>
    create(PublishLogsMessageSchema, {
      subscriptionId,
      messages: outputs.map((output) => encodeOutput(nodeId, output)),
      close,
    })
  for (const taskId of taskIds) {
    const outputs = worker.taskOutput?.(taskId, { since, follow, signal }) ?? null
    if (outputs === null) yield part([outputForUnknownTask(taskId)])
    else for await (const batch of iterateUntilAborted(outputs, signal)) yield part(batch)
  }
  yield part([], true)
}

async function answerSubscriptions(options: PublishOutputOptions): Promise<void> {
  const { streams, signal } = options
  const open = new Map<string, JoinedSignal>()
  const publish = async (subscription: LogSubscription): Promise<void> => {
    using scope = joinSignals()
    open.set(subscription.id, scope)
    try {
      await streams.logBroker.publishLogs(readSubscribedOutput(options, subscription, scope.signal), {
        signal: scope.signal,
      })
    } finally {
      open.delete(subscription.id)
      scope.abort(subscriptionEndedError())
    }
  }
  try {
    for await (const message of runStreamingCall(signal, (call) => streams.logBroker.listenSubscriptions({}, call))) {
      const subscription = decodeSubscription(message)
      if (subscription.close) open.get(subscription.id)?.abort(subscriptionEndedError())
      // A failure is ignored here. The manager reports the failure to the client that reads the output, and that client
      // asks again.
      else publish(subscription).catch(() => undefined)
    }
  } finally {
    for (const scope of open.values()) scope.abort(subscriptionEndedError())
  }
}

/**
 * Sends task output to a manager on request, until the session ends. A failure here does not end the session, because
 * the node's tasks do not depend on sending output.
 */
export async function publishOutput(options: PublishOutputOptions): Promise<void> {
  const { clock, random, signal } = options
  for (let backoffMs = 0; ;) {
    try {
      await answerSubscriptions(options)
    } catch (error) {
      signal.throwIfAborted()
      if (isUnimplementedError(error)) {
        await whenAborted(signal)
        signal.throwIfAborted()
      }
    }
    backoffMs = nextSessionBackoff(backoffMs)
    await clock.sleep(backoffMs * randomFraction(random), { signal })
  }
}
