import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { constants } from 'node:os'
import { PassThrough, type Readable } from 'node:stream'
import { type Clock, createDeadline } from '@leastwise/base'
import { createSharedAbortController } from '@leastwise/contract'
import type { RunningTask, TaskExit } from '@leastwise/worker/processes/start-task.ts'
import {
  engineRefusedError,
  engineUnreachableError,
  getNestedField,
  HTTP_CONFLICT,
  HTTP_NOT_FOUND,
  isSuccessStatus,
  readEngineAnswer,
  START_TIMEOUT_MS,
} from '../engine/engine-api.ts'
import type { ServiceNames } from '../network/service-names.ts'
import { splitStdoutAndStderr } from './container-output.ts'
import { createContainerReloadSignaler, isProcessVisible } from './container-process.ts'
import { signalNumberOf, watchContainerSignals } from './container-signals.ts'
import { type CreateContainerOptions, createContainer } from './create-container.ts'
import { stopProgramsBehindShell } from './stop-behind-shell.ts'

/** How a container ended. `message` is empty unless the engine was unreachable, or has stopped the container. */
export interface ContainerExit extends TaskExit {
  readonly message: string
}

/** A container that runs, or ran. */
export interface RunningContainer extends Pick<RunningTask, 'pid' | 'reload' | 'signal'> {
  /** Resolves when the container has ended and the first attempt to remove it is over. Never rejects. */
  readonly exited: Promise<ContainerExit>
  /** Whether the container is known to have ended. */
  readonly hasEnded: () => boolean
  readonly output: Readonly<Record<'stderr' | 'stdout', Readable>>
}

interface RunContainerOptions extends CreateContainerOptions {
  /** The stop signal that the image specifies in place of SIGTERM. */
  readonly stopSignal: string
  readonly remove: () => Promise<void>
  /** Is called when the container exists. If it rejects, the container never runs. */
  readonly beforeStart: () => Promise<void>
  /** Runs the request that starts the container. */
  readonly whileConnected: ServiceNames['whileConnected']
  /**
   * When the container outlasts a long outage of the engine. `if-seen` means: while the worker sees its process. The
   * engine's setting `live-restore` lets containers run on.
   */
  readonly outlastsEngine: 'always' | 'if-seen' | 'never'
  /** Called once each time that the connection to the engine is lost. */
  readonly onEngineLost: (error: unknown) => void
  readonly clock: Clock
}

const RETRY_PAUSE_MS = 1_000
// Limit: time that a single task outlasts its container engine. Allowed: 1 minute. Beyond it: the task fails.
const MAX_ENGINE_OUTAGE_MS = 60_000
const KILLED_EXIT_CODE = 128 + constants.signals.SIGKILL
/**
 * The longest wait for the remaining output of an ended container. After this time, the code that reads the task's
 * output has already stopped waiting.
 */
const OUTPUT_TIMEOUT_MS = 5_000
/** The longest wait for the last events of an ended container. */
const EVENTS_TIMEOUT_MS = 5_000

const ENDED_DURING_OUTAGE_MESSAGE = 'its container ended while the container engine was away'
const STOPPED_BY_ENGINE_MESSAGE = 'the container engine has stopped its container'

const createExitWithUnknownStatus = (why: string): ContainerExit => ({ code: null, signal: null, message: why })

/** Returns the functions that send engine requests for one container, and the container's output streams. */
function createContainerConnections({ api, name, stopSignal, clock }: RunContainerOptions, signal: AbortSignal) {
  const path = `/containers/${name}`
  const output = { stdout: new PassThrough(), stderr: new PassThrough() }
  let copying = Promise.resolve()
  /** The signals that ask the container to stop, and that this worker has not sent. */
  const foreignStops = new Set([stopSignal, 'SIGTERM', 'SIGINT', 'SIGKILL'].map(signalNumberOf))
  let isStoppedByEngine = false
  let signalsReported = Promise.resolve()
  const onSignal = (sent: number): void => {
    isStoppedByEngine ||= foreignStops.has(sent)
  }
  const open = async (action: string, query: Readonly<Record<string, string>>): Promise<IncomingMessage> => {
    const response = await api.stream({ method: 'POST', path: `${path}/${action}`, query, signal })
    if (isSuccessStatus(response.statusCode)) return response
    throw engineRefusedError('follow the container', await readEngineAnswer(response))
  }
  return {
    output,
    endOutput: async (): Promise<void> => {
      await copying
      output.stdout.end()
      output.stderr.end()
    },
    /**
     * Starts to copy the container's output, and sends the engine's `wait` request. Returns the response, whose body
     * arrives when the container has exited.
     */
    follow: async (id: string, condition: 'next-exit' | 'not-running'): Promise<IncomingMessage> => {
      signalsReported = (await watchContainerSignals(api, { id, onSignal }, signal)).ended
      const exit = await open('wait', { condition })
      const frames = await open('attach', { stream: '1', stdout: '1', stderr: '1' }).catch((error: unknown) => {
        exit.destroy()
        throw error
      })
      copying = copying.then(async () => {
        await splitStdoutAndStderr(frames, output, signal)
      })
      return exit
    },
    /** Whether the engine has stopped the container, for its own end or for `docker stop`. Call it after the exit. */
    wasStoppedByEngine: async (): Promise<boolean> => {
      using deadline = createDeadline(signal, EVENTS_TIMEOUT_MS, clock)
      if (!deadline.signal.aborted) await Promise.race([signalsReported, once(deadline.signal, 'abort')])
      return isStoppedByEngine
    },
    /** Returns the container's state; null if the engine no longer has the container. */
    inspect: async (): Promise<unknown> => {
      const answer = await api.call({ method: 'GET', path: `${path}/json`, signal })
      if (answer.status === HTTP_NOT_FOUND) return null
      if (!isSuccessStatus(answer.status)) throw engineRefusedError('inspect the container', answer)
      return getNestedField(answer.body, 'State')
    },
    /** Resolves to whether the signal was delivered, or is no longer needed. */
    send: async (sent: string): Promise<boolean> => {
      foreignStops.delete(signalNumberOf(sent))
      return await api.call({ method: 'POST', path: `${path}/kill`, query: { signal: sent }, signal }).then(
        ({ status }) => isSuccessStatus(status) || status === HTTP_NOT_FOUND || status === HTTP_CONFLICT,
        () => false,
      )
    },
  }
}

type ContainerConnections = ReturnType<typeof createContainerConnections>

/**
 * Waits for a container's exit. A container may survive a restart of the engine. In that case, this function attaches
 * to the container again and continues to wait.
 */
async function waitForExit(
  link: ContainerConnections,
  { id, exit: first }: { readonly id: string; readonly exit: IncomingMessage },
  { clock, onEngineLost, signal }: Pick<RunContainerOptions, 'clock' | 'onEngineLost' | 'signal'>,
  { isProcessGone, maxOutageMs }: { readonly isProcessGone: () => boolean; readonly maxOutageMs: number },
): Promise<ContainerExit> {
  let exit: IncomingMessage | null = first
  let absentSince: number | null = null
  for (;;) {
    try {
      if (exit === null) {
        const state = await link.inspect()
        if (getNestedField(state, 'Running') !== true) {
          const code = getNestedField(state, 'ExitCode')
          // Exit code 0 is reported as null. The engine may have stopped the container during the outage, so 0 does not
          // prove that the task has finished its work.
          return {
            code: typeof code === 'number' && code > 0 ? code : null,
            signal: null,
            message: ENDED_DURING_OUTAGE_MESSAGE,
          }
        }
        exit = await link.follow(id, 'not-running')
        absentSince = null
      }
      const code = getNestedField((await readEngineAnswer(exit)).body, 'StatusCode')
      if (typeof code === 'number' && code >= 0) return { code, signal: null, message: '' }
      throw engineUnreachableError('it reports no exit code')
    } catch (error) {
      signal.throwIfAborted()
      exit = null
      if (absentSince === null) onEngineLost(error)
      else if (isProcessGone()) return createExitWithUnknownStatus(ENDED_DURING_OUTAGE_MESSAGE)
      absentSince ??= clock.now()
      if (clock.now() - absentSince >= maxOutageMs)
        return createExitWithUnknownStatus('the container engine was away for a minute')
      await clock.sleep(RETRY_PAUSE_MS, { signal })
    }
  }
}

/**
 * Creates and starts a container.
 *
 * @throws ClusterError `CONTAINER_REFUSED` or `CONTAINER_ENGINE_UNREACHABLE`. The container is removed in that case.
 */
export async function runContainer(options: RunContainerOptions): Promise<RunningContainer> {
  const { api, name, stopSignal, remove, clock, signal, closed } = options
  const connected = createSharedAbortController()
  const waiting = createSharedAbortController()
  const disconnect = (): void => {
    closed.removeEventListener('abort', disconnect)
    waiting.abort()
    connected.abort()
  }
  closed.addEventListener('abort', disconnect)
  const link = createContainerConnections(options, connected.signal)
  const start = async () => {
    const created = await createContainer(options)
    await options.beforeStart()
    // The worker attaches to the container before starting it, because the container may print output and exit
    // immediately.
    const exit = await link.follow(created.id, 'next-exit')
    const started = await options.whileConnected(
      async () => await api.call({ method: 'POST', path: `/containers/${name}/start`, signal }, START_TIMEOUT_MS),
    )
    if (!isSuccessStatus(started.status)) throw engineRefusedError('start the container', started)
    const pid = getNestedField(await link.inspect().catch(() => null), 'Pid')
    return { ...created, exit, pid: typeof pid === 'number' ? pid : 0 }
  }
  const { exit, id, hasWrapper, pid } = await start().catch(async (error: unknown) => {
    disconnect()
    await remove()
    throw error
  })

  const wasVisible = isProcessVisible({ id, pid })
  const isProcessGone = (): boolean => wasVisible && !isProcessVisible({ id, pid })
  let isKilled = false
  const kill = async (): Promise<void> => {
    isKilled = true
    // The task ends now, even if the engine is unreachable. In that case, the retried removal kills the container
    // later.
    if (!(await link.send('SIGKILL'))) waiting.abort()
  }
  const terminate = async (): Promise<void> => {
    if (hasWrapper) await stopProgramsBehindShell(api, { name, stopSignal: signalNumberOf(stopSignal) }, waiting.signal)
    while (!waiting.signal.aborted && !(await link.send(stopSignal)))
      await clock.sleep(RETRY_PAUSE_MS, { signal: waiting.signal })
  }
  const abandoned = new Promise<ContainerExit>((resolve) => {
    waiting.signal.addEventListener('abort', () => {
      resolve(createExitWithUnknownStatus('stopped while the container engine was away'))
    })
  })
  const isPatient = options.outlastsEngine === 'always' || (options.outlastsEngine === 'if-seen' && wasVisible)
  const outage = { isProcessGone, maxOutageMs: isPatient ? Infinity : MAX_ENGINE_OUTAGE_MS }
  const ended = waitForExit(link, { id, exit }, { ...options, signal: waiting.signal }, outage).catch(
    async () => await abandoned,
  )
  const exited = Promise.race([ended, abandoned]).then(async (end): Promise<ContainerExit> => {
    waiting.abort()
    const isStopped = end.code !== null && end.message === '' && (await link.wasStoppedByEngine())
    const drained = link.endOutput().then(disconnect)
    if (end.code === null) disconnect()
    else clock.sleep(OUTPUT_TIMEOUT_MS, { signal: connected.signal }).then(disconnect, () => drained)
    const removed = remove()
    // An engine that does not answer must not delay the wiping of the task's secrets.
    if (end.code !== null) await removed
    // Exit code 0 is reported as null, because it does not prove that the task has finished its work.
    if (isStopped) return { ...end, code: end.code === 0 ? null : end.code, message: STOPPED_BY_ENGINE_MESSAGE }
    return isKilled && end.code === KILLED_EXIT_CODE ? { code: null, signal: 'SIGKILL', message: '' } : end
  })
  return {
    pid,
    exited,
    output: link.output,
    hasEnded: () => waiting.signal.aborted,
    signal: (sent) => {
      if (!waiting.signal.aborted && !isKilled) (sent === 'SIGKILL' ? kill() : terminate()).catch(() => undefined)
    },
    reload: (sent) => createContainerReloadSignaler({ id, pid }, sent, async () => await link.send(sent)),
  }
}
