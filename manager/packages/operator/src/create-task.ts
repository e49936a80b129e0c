import {
  type Clock,
  copyArgument,
  createBackoff,
  createDeadline,
  createNotifier,
  joinSignals,
  type Notifier,
} from '@leastwise/base'
import {
  checkArgument,
  errorCodeOf,
  hasExpectedType,
  type NewTask,
  type OperationCaller,
  type Place,
  runTask,
  type SecretFile,
  type TaskAnswer,
  type TaskMethods,
  type TaskRequest,
  validateOptions,
} from '@leastwise/contract'

/**
 * The bounds of the pause between attempts to create a task while no worker is ready. The pause doubles after each
 * attempt.
 */
const FIRST_RETRY_PAUSE_MS = 10
const MAX_RETRY_PAUSE_MS = 250
/**
 * How long to wait for a node to report a task handler. The manager learns of a handler only shortly after `node.run`
 * has returned.
 */
const HANDLER_READY_TIMEOUT_MS = 2_000

/** Formats a task's secret reference in the syntax of the flag `--secret`. */
function formatSecretReference(method: string, [target, given]: readonly [string, SecretFile | string]): string {
  const { name, mode, ...numbers }: SecretFile = typeof given === 'string' ? { name: given } : given
  // Commas are refused, because a comma separates the fields of a secret reference, such as the file's owner.
  if (`${target}${name}`.includes(','))
    throw new TypeError(`${method}: secrets has a name with a comma; no secret and no file of one has that`)
  const parts = {
    source: name,
    target,
    ...numbers,
    ...(mode === undefined ? {} : { mode: mode.toString(8).padStart(4, '0') }),
  }
  return Object.entries(parts)
    .map((part) => part.join('='))
    .join(',')
}

/** Converts the `secrets` option of a task or service to secret references. The caller validates all other fields. */
export function withSecretReferences<Work extends Pick<NewTask, 'secrets'>>(
  method: string,
  work: Work,
): Omit<Work, 'secrets'> & Pick<TaskRequest, 'secrets'> {
  if (!hasExpectedType(work, 'an object') || work.secrets === undefined) return work as Omit<Work, 'secrets'>
  checkArgument(method, 'secrets', work.secrets, "names by files, such as { password: 'db-password' }")
  return { ...work, secrets: Object.entries(work.secrets).map((entry) => formatSecretReference(method, entry)) }
}

/** Returns a key for a task's placement requirements. Tasks with equal keys can run on the same nodes. */
const placementKeyOf = ({
  handler,
  image,
  nodeId,
  nodeLabels,
  secrets,
  service,
  spec,
  timeoutMs,
  zone,
}: TaskRequest): string =>
  JSON.stringify([
    handler,
    image,
    nodeId,
    nodeLabels,
    secrets,
    service,
    spec === undefined,
    timeoutMs === undefined,
    zone,
  ])

/** A ticket in a queue. Disposing of the ticket removes it from the queue. */
interface QueueTicket extends Disposable {
  /** Resolves when this ticket is the first in its queue, or when the signal aborts. */
  readonly turn: (signal: AbortSignal) => Promise<void>
}

/** Returns a function that adds a ticket to the queue with a given name. Each queue is first in, first out. */
function createNamedQueues(): (name: string) => QueueTicket {
  /** The queues by name. Each ticket is a notifier, which tells that the ticket has become the first. */
  const lines = new Map<string, Set<Notifier>>()
  return (name) => {
    const line = lines.get(name) ?? new Set()
    const place = createNotifier()
    lines.set(name, line.add(place))
    const first = () => line.values().next().value
    return {
      turn: async (signal) => {
        if (first() !== place) await place.wait(signal)
      },
      [Symbol.dispose]: () => {
        line.delete(place)
        if (line.size === 0) lines.delete(name)
        first()?.notify()
      },
    }
  }
}

/**
 * Returns the method `tasks.create`, which can wait for a ready worker. If several calls wait for the same nodes, only
 * the oldest call polls the manager. So many waiting calls cause the same load on the manager as one.
 */
export function buildTaskCreateMethod(
  { call }: Pick<OperationCaller<Place>, 'call'>,
  { clock, closed }: { readonly clock: Clock; readonly closed: AbortSignal },
): TaskMethods['create'] {
  const joinLine = createNamedQueues()
  return async (task, options = {}) => {
    const { readyWithinMs: givenMs, signal } = validateOptions('tasks.create', options, {
      readyWithinMs: 'a number?',
      signal: 'an AbortSignal?',
    })
    using joined = signal === undefined ? null : joinSignals(closed, signal)
    const until = joined?.signal ?? closed
    const request = withSecretReferences('tasks.create', copyArgument(task))
    const { handler, nodeId, zone } = Object(request) as TaskRequest
    const readyWithinMs = givenMs ?? (handler === undefined ? 0 : HANDLER_READY_TIMEOUT_MS)
    // `SECRET_WRONG_ZONE` can also be temporary: a worker may still join in a zone that is allowed to have the secrets.
    const isWorthWaiting = (code: string | null): boolean =>
      code === 'NO_NODE_READY' ||
      (code === 'SECRET_WRONG_ZONE' && givenMs !== undefined && (nodeId ?? zone) === undefined)
    /** Tries once to create the task. Returns null if the caller should wait and try again. */
    const attempt = async (isLastTry: boolean): Promise<TaskAnswer | null> => {
      until.throwIfAborted()
      try {
        return await call(runTask, {}, request)
      } catch (error) {
        if (!isWorthWaiting(errorCodeOf(error)) || isLastTry) throw error
        return null
      }
    }
    const began = clock.now()
    const first = await attempt(readyWithinMs <= 0)
    if (first !== null) return first
    using deadline = createDeadline(until, Math.max(0, readyWithinMs - Math.max(0, clock.now() - began)), clock)
    using place = joinLine(placementKeyOf(request))
    await place.turn(deadline.signal)
    const backoff = createBackoff({ firstMs: FIRST_RETRY_PAUSE_MS, maxMs: MAX_RETRY_PAUSE_MS })
    for (;;) {
      const created = await attempt(deadline.signal.aborted)
      if (created !== null) return created
      await clock.sleep(backoff.next(), { signal: deadline.signal }).catch(() => undefined)
    }
  }
}
