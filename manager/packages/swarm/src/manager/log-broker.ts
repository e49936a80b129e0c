import { awaitUnlessAborted, iterateUntilAborted, type JoinedSignal, joinSignals } from '@leastwise/base'
import { createId } from '@leastwise/tokens/id.ts'
import { SwarmError } from '../errors.ts'
import type { Clock, RandomSource } from '../ports.ts'
import type { LogSubscription, OutputRange, PublishedLogs, TaskOutput } from '../task-output.ts'
import { malformedFieldError } from '../wire/fields.ts'
import { errorCodeOf } from '../wire/status.ts'
import type { Waiting } from './port.ts'

/** The limit on concurrent reads of one node's task output. Each read counts against the node's limit of open calls. */
// Limit: readers of the output of one node's tasks. Beyond it: `OUTPUT_UNREACHABLE`.
export const MAX_LOG_READERS = 32

/**
 * How long a read of task output waits for a node that has no session, in milliseconds. The node may have lost its
 * session, or may not have opened one yet.
 */
export const LOG_NODE_WAIT_MS = 5_000

const POLL_INTERVAL_MS = 250
const MAX_SUBSCRIPTION_ATTEMPTS = 3
/** The smallest difference between the timestamps of two pieces of a task's output, in milliseconds. */
const TIMESTAMP_RESOLUTION_MS = 0.001

/** Reads the output of tasks on demand, from the nodes on which the tasks run. The broker stores no output. */
export interface LogBroker {
  /**
   * Yields the output of one task, as far as the task's node still stores that output. With `follow`, new output is
   * yielded too. The node is asked for more only after the caller has consumed the previous output. If the node
   * reconnects within 5 seconds, reading continues where it stopped. Stock Docker engines never end a stream with
   * `follow`, so abort the read when the task has ended.
   *
   * @throws {@link SwarmError} `OUTPUT_FORGOTTEN` if the node no longer knows the task. `OUTPUT_UNREACHABLE` if the
   * node does not answer, or has too many readers.
   */
  readonly read: (
    task: { readonly nodeId: string; readonly taskId: string },
    options: Partial<OutputRange> & Waiting,
  ) => AsyncGenerator<TaskOutput, void, void>
  /** Yields the subscriptions for a node, until the iteration is stopped. */
  readonly subscriptions: (nodeId: string) => AsyncIterableIterator<LogSubscription, void, void>
  /**
   * Receives the output that a node publishes, only as fast as the caller of `read` consumes the output. Resolves when
   * that caller has finished.
   *
   * @throws {@link SwarmError} `REQUEST_MALFORMED` for a subscription that this node does not have, or a task that was
   * not asked for.
   */
  readonly publish: (nodeId: string, logs: AsyncIterable<PublishedLogs>) => Promise<void>
}

const ITERATION_DONE: IteratorReturnResult<undefined> = { done: true, value: undefined }

/** The subscription stream of one node. It is idle most of the time. */
class SubscriptionStream implements AsyncIterableIterator<LogSubscription, void, void> {
  /** The signals of the reads in progress. These reads are aborted when the node closes its subscription stream. */
  readonly readers = new Set<JoinedSignal>()
  readonly #unsent: LogSubscription[] = []
  readonly #onEnd: (listener: SubscriptionStream) => void
  #wake: ((result: IteratorResult<LogSubscription, void>) => void) | null = null
  #isOver = false

  constructor(onEnd: (listener: SubscriptionStream) => void) {
    this.#onEnd = onEnd
  }
  [Symbol.asyncIterator](): this {
    return this
  }
  send(subscription: LogSubscription): void {
    this.#unsent.push(subscription)
    this.#deliver()
  }
  next(): Promise<IteratorResult<LogSubscription, void>> {
    return new Promise((resolve) => {
      this.#wake = resolve
      this.#deliver()
    })
  }
  async return(): Promise<IteratorResult<LogSubscription, void>> {
    if (!this.#isOver) this.#onEnd(this)
    this.#isOver = true
    this.#deliver()
    return await Promise.resolve(ITERATION_DONE)
  }
  #deliver(): void {
    const wake = this.#wake
    if (wake === null) return
    const value = this.#isOver ? undefined : this.#unsent.shift()
    if (value === undefined && !this.#isOver) return
    this.#wake = null
    wake(value === undefined ? ITERATION_DONE : { done: false, value })
  }
}

/** The state of one log subscription, from its request to the last part of its answer. */
interface Reading {
  readonly nodeId: string
  /**
   * Passes the node's output to the caller of `read`. This function can be called once, and settles when that caller
   * has finished.
   */
  take: ((logs: AsyncIterable<PublishedLogs>) => Promise<void>) | null
}

const outputUnreachableError = (message: string): SwarmError => new SwarmError('OUTPUT_UNREACHABLE', message)

async function* prepend<T>(first: T, rest: AsyncIterator<T>): AsyncGenerator<T, void, void> {
  yield first
  for (let next = await rest.next(); next.done !== true; next = await rest.next()) yield next.value
}

/**
 * Creates a log broker. The host application uses the broker to read task output. `createSwarmRoutes` connects the
 * broker to the nodes.
 */
export function createLogBroker({
  clock,
  random,
}: {
  readonly clock: Pick<Clock, 'sleep'>
  readonly random: RandomSource
}): LogBroker {
  const listeners = new Map<string, SubscriptionStream>()
  const readings = new Map<string, Reading>()

  const waitForListener = async (nodeId: string, signal: AbortSignal): Promise<SubscriptionStream> => {
    for (let waitedMs = 0; waitedMs <= LOG_NODE_WAIT_MS; waitedMs += POLL_INTERVAL_MS) {
      const listener = listeners.get(nodeId)
      if (listener !== undefined) return listener
      await clock.sleep(POLL_INTERVAL_MS, { signal })
    }
    throw outputUnreachableError('the node of the task is not connected, or its version does not send task output')
  }

  /**
   * Registers a subscription. Returns the output that the node publishes for the subscription, and functions that end
   * the subscription.
   */
  const registerReading = (id: string, nodeId: string) => {
    let settle = { resolve: (): void => undefined, reject: (_error: unknown): void => undefined }
    const over = new Promise<void>((resolve, reject) => {
      settle = { resolve, reject }
    })
    over.catch(() => undefined)
    const logs = new Promise<AsyncIterable<PublishedLogs>>((resolve) => {
      readings.set(id, {
        nodeId,
        take: async (given) => {
          resolve(given)
          await over
        },
      })
    })
    return { logs, ...settle }
  }

  return {
    read: async function* ({ nodeId, taskId }, { follow = false, since: from = 0, signal }) {
      if ([...readings.values()].filter((reading) => reading.nodeId === nodeId).length >= MAX_LOG_READERS)
        throw outputUnreachableError(
          `the output of this node's tasks already has ${MAX_LOG_READERS} readers; end one of them`,
        )
      let since = from
      for (let tries = 0; tries < MAX_SUBSCRIPTION_ATTEMPTS; tries += 1) {
        const listener = await waitForListener(nodeId, signal)
        const subscription = { id: createId(random), taskIds: [taskId], since, follow, close: false }
        const published = registerReading(subscription.id, nodeId)
        using scope = joinSignals(signal)
        listener.readers.add(scope)
        listener.send(subscription)
        try {
          for await (const { outputs, close } of iterateUntilAborted(
            await awaitUnlessAborted(published.logs, scope.signal),
            scope.signal,
          )) {
            if (close) return
            for (const output of outputs) {
              if (output.taskId !== taskId) throw malformedFieldError('caller', 'task of the output')
              if (output.missed === 'all')
                throw new SwarmError('OUTPUT_FORGOTTEN', 'the node no longer has the output of this task')
              since = output.at + TIMESTAMP_RESOLUTION_MS
              tries = 0
              yield output
            }
          }
        } catch (error) {
          signal.throwIfAborted()
          published.reject(error)
          if (errorCodeOf(error) === 'OUTPUT_FORGOTTEN') throw error
        } finally {
          listener.readers.delete(scope)
          readings.delete(subscription.id)
          published.resolve()
          listener.send({ ...subscription, close: true })
        }
        await clock.sleep(POLL_INTERVAL_MS, { signal })
      }
      throw outputUnreachableError('the node keeps interrupting the output of this task; look at its log')
    },

    subscriptions: (nodeId) => {
      const listener = new SubscriptionStream((ended) => {
        if (listeners.get(nodeId) === ended) listeners.delete(nodeId)
        for (const reader of ended.readers) reader.abort(outputUnreachableError('the node has lost its session'))
      })
      listeners.set(nodeId, listener)
      return listener
    },

    publish: async (nodeId, logs) => {
      const parts = logs[Symbol.asyncIterator]()
      const first = await parts.next()
      if (first.done === true) return
      const { subscriptionId } = first.value
      const reading = readings.get(subscriptionId)
      const take = reading?.take ?? null
      if (reading?.nodeId !== nodeId || take === null) throw malformedFieldError('caller', 'subscription')
      reading.take = null
      await take(prepend(first.value, parts))
    },
  }
}
