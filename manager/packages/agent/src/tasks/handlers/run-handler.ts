import { createNotifier } from '@leastwise/base'
import { ClusterError, createSharedAbortController } from '@leastwise/contract'
import type { Secret } from '@leastwise/secrets/secret.ts'
import type { RunningTask } from '@leastwise/worker/processes/start-task.ts'
import type { TaskSecrets } from '../../secrets/tasks/task-secrets.ts'
import type { ProgramRunnerOptions, TaskPrograms } from '../program-port.ts'
import type { ProgramOrHandlerExit } from '../task-end.ts'
import type { TrackedTask } from '../track-task.ts'
import { describeThrown, isAbortError, parseHandlerResult } from './handler-result.ts'
import type { AgentTask, HandledTask, TaskHandler } from './task-handler.ts'

/** The task that a handler runs, and the dependencies for running it. */
export interface HandlerRunOptions
  extends Pick<HandledTask, 'id' | 'spec'>,
    Pick<ProgramRunnerOptions, 'placeFiles' | 'printer'> {
  /** Null on an agent. The function then has no `spawn`. */
  readonly programs: Pick<TaskPrograms, 'createRunner'> | null
  /** The task's secrets. They stay valid after the handler has returned. */
  readonly secrets: Pick<TaskSecrets, 'has' | 'valueOf' | 'versions'>
  /** The tracker that is notified whenever the handler reads a secret, watches a secret, or starts a program. */
  readonly tracked: Pick<TrackedTask, 'read' | 'started' | 'watch'>
}

/** The error of a call after the end of its task. All tasks share it, because a new error costs a stack trace. */
const TASK_ENDED_ERROR = new ClusterError('TASK_INVALID', 'the task has ended')

const toSignalExit = (signal: NodeJS.Signals): ProgramOrHandlerExit => ({
  code: null,
  signal,
  message: '',
  isInterrupted: true,
})

const ABANDONED_HANDLER_EXIT: ProgramOrHandlerExit = {
  ...toSignalExit('SIGKILL'),
  message: 'the function has not returned, and may still run',
  isAbandoned: true,
}

/** Makes copies of a task's secrets for the task's handler. The copies are wiped when the task ends. */
function createSecretCopies({ valueOf }: HandlerRunOptions['secrets']): {
  readonly copyOf: HandledTask['secret']
  readonly wipe: () => void
} {
  const copies = new Map<Secret, Buffer>()
  return {
    copyOf: (name) => {
      const secret = valueOf(name)
      // The copy avoids Node's buffer pool, whose memory is shared with other buffers.
      const copy = copies.get(secret) ?? secret.expose((bytes) => Buffer.from(Uint8Array.from(bytes).buffer))
      copies.set(secret, copy)
      return copy
    },
    wipe: () => {
      for (const copy of copies.values()) copy.fill(0)
    },
  }
}

/**
 * Runs a task with the application's function. Programs that the function has not awaited end with the task.
 *
 * SIGTERM aborts the function's signal and is sent to its programs. After SIGKILL the programs are killed, and the
 * worker no longer waits for the function.
 */
export function runHandler(
  handler: Promise<TaskHandler>,
  { id, spec, secrets, tracked, placeFiles, printer, programs }: HandlerRunOptions,
): {
  readonly running: Pick<RunningTask, 'pid' | 'signal'>
  readonly exited: Promise<ProgramOrHandlerExit>
  /** Notifies the handler's secret watchers. Call this function when the task's secrets have changed. */
  readonly renewed: () => void
} {
  const stop = createSharedAbortController()
  const over = createSharedAbortController()
  const { copyOf, wipe } = createSecretCopies(secrets)
  const watchers = createNotifier()
  /**
   * Whether the task's function could have noticed the stop signal. If this is false, the function's work counts as
   * complete when the function returns.
   */
  let mayKnowOfStop = false
  const isStopping = (): boolean => stop.signal.aborted
  async function* watch(name: string): AsyncGenerator<Buffer, void, void> {
    over.signal.throwIfAborted()
    let last = copyOf(name)
    const { took, end: endWatch } = tracked.watch(name)
    try {
      yield last
      while (!over.signal.aborted && !stop.signal.aborted) {
        // The watch ends if its file no longer exists. A `.next` or `.previous` file is removed when the rotation ends.
        if (!secrets.has(name)) return
        const value = copyOf(name)
        if (value === last) {
          took()
          await watchers.wait(over.signal)
          continue
        }
        last = value
        yield value
      }
    } finally {
      endWatch()
    }
    mayKnowOfStop = true
  }
  const runner = programs?.createRunner({
    secrets,
    tracked,
    placeFiles,
    printer,
    stop: stop.signal,
    over: over.signal,
    onRefused: () => {
      mayKnowOfStop = true
    },
  })
  const wereTerminated = (): boolean => runner?.wereTerminated() === true
  const task: AgentTask = {
    id,
    spec,
    secret: (name) => {
      over.signal.throwIfAborted()
      tracked.read(name)
      return copyOf(name)
    },
    secrets: { watch },
    ...(runner === undefined ? {} : { spawn: runner.spawn }),
  }
  let hasBegun = false
  const aborted = (): ProgramOrHandlerExit => ({ ...toSignalExit('SIGTERM'), isAbortOnly: !wereTerminated() })
  const act = async (): Promise<ProgramOrHandlerExit> => {
    const work = await handler
    if (isStopping()) return aborted()
    hasBegun = true
    const options = {
      get signal() {
        mayKnowOfStop = true
        return stop.signal
      },
    }
    try {
      const { hasExitCode, ...exit } = parseHandlerResult(
        work,
        await work(task as HandledTask, options),
        runner?.codes ?? new Set(),
      )
      if (!stop.signal.aborted) return { ...exit, isInterrupted: false }
      if (!hasExitCode && (mayKnowOfStop || wereTerminated())) return { ...aborted(), message: exit.message }
      return { ...exit, isInterrupted: wereTerminated() }
    } catch (thrown) {
      if (stop.signal.aborted && isAbortError(thrown)) return aborted()
      return { code: 1, signal: null, message: describeThrown(thrown), isThrown: true, isInterrupted: isStopping() }
    }
  }
  let giveUp: (exit: ProgramOrHandlerExit) => void = () => undefined
  const givenUp = new Promise<ProgramOrHandlerExit>((resolve) => {
    giveUp = resolve
  })
  const end = (): void => {
    over.abort(TASK_ENDED_ERROR)
  }
  const exited = Promise.race([act(), givenUp]).finally(async () => {
    end()
    wipe()
    await runner?.ended()
  })
  const signal = (name: NodeJS.Signals): void => {
    if (name === 'SIGKILL') {
      giveUp(hasBegun ? ABANDONED_HANDLER_EXIT : aborted())
      end()
      runner?.kill()
    } else if (!hasBegun) giveUp(aborted())
    else if (!over.signal.aborted) runner?.terminate()
    stop.abort()
    watchers.notify()
  }
  return { exited, renewed: watchers.notify, running: { pid: 0, signal } }
}
