import type { ChildProcess } from 'node:child_process'
import { constants } from 'node:os'
import type { Secret } from '@leastwise/secrets'
import { type IsolationPlan, type RunningTask, startTask, type TaskExit } from '@leastwise/secrets/node'
import { ClusterError } from '../../errors.ts'
import { createSharedAbort } from '../../system/shared-abort.ts'
import { sleepUntilWoken } from '../../system/sleepers.ts'
import type { TaskPrinter } from '../output/task-output.ts'
import type { TaskSecrets } from '../secrets/task-secrets.ts'
import { describeThrown, isAbort, parseHandlerResult } from './handler-result.ts'
import type { HandledExit } from './task-end.ts'
import type { HandledTask, ProgramOutput, TaskHandler } from './task-handler.ts'
import type { TrackedTask } from './track-task.ts'

// Limit (Secrets and tasks): each stream of a program that a task's function starts | $ | the rest is dropped
const MAX_OUTPUT_BYTES = 1024 * 1024
const SIGNAL_EXIT_BASE = 128

/** The working directory and the environment of a task's program. */
export type ProgramPlace = Pick<NonNullable<Parameters<HandledTask['spawn']>[2]>, 'cwd' | 'env'>

/** The task that a handler runs, and what the handler needs for it. */
export interface HandlerWork extends Pick<HandledTask, 'id' | 'spec'> {
  /** The secrets outlive the handler. */
  readonly secrets: Pick<TaskSecrets, 'has' | 'valueOf' | 'versions'>
  /** Is notified whenever the handler reads or watches a secret, or starts a program. */
  readonly tracked: Pick<TrackedTask, 'read' | 'started' | 'watch'>
  /** Resolves when the secret files exist. */
  readonly planProgram: (program: string, args: readonly string[], where: ProgramPlace) => Promise<IsolationPlan>
  readonly printer: Pick<TaskPrinter, 'take'>
}

/** Keeps the first bytes of a stream. The rest is read and dropped, so that the program never blocks. */
function keepOutput(stream: ChildProcess['stdout']): () => string {
  const chunks: Buffer[] = []
  let left = MAX_OUTPUT_BYTES
  stream?.on('data', (chunk: Buffer) => {
    if (left > 0) chunks.push(chunk.subarray(0, left))
    left -= chunk.length
  })
  return () => Buffer.concat(chunks).toString('utf8')
}

/**
 * Converts an exit code to a signal. The first process in a namespace is a shell, which reports signal N as 128 + N.
 */
function decodeSignalExit({ code, signal }: TaskExit): TaskExit {
  const name = Object.entries(constants.signals).find(([, number]) => number + SIGNAL_EXIT_BASE === code)?.[0]
  return name === undefined ? { code, signal } : { code: null, signal: name as NodeJS.Signals }
}

const endedBy = (signal: NodeJS.Signals): HandledExit => ({ code: null, signal, message: '', isInterrupted: true })

/** Makes copies of a task's secrets for its handler. They are wiped when the task ends. */
function createSecretCopies({ valueOf }: HandlerWork['secrets']): {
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
 * Runs a task with the host's function. Programs that the function has not awaited end with the task.
 *
 * SIGTERM aborts the function's signal and is sent to its programs. SIGKILL kills the programs and abandons the
 * function.
 */
export function runHandler(
  handler: Promise<TaskHandler>,
  { id, spec, secrets, tracked, planProgram, printer }: HandlerWork,
): {
  readonly running: Pick<RunningTask, 'pid' | 'signal'>
  readonly exited: Promise<HandledExit>
  /** Call it when the task's secrets have changed. */
  readonly renewed: () => void
} {
  const stop = createSharedAbort()
  const over = createSharedAbort()
  const programs = new Set<Promise<RunningTask>>()
  const running = new Set<RunningTask>()
  /** Programs that have received SIGTERM. They are killed only at the end of the grace period. */
  const terminated = new Set<RunningTask>()
  const programCodes = new Set<number | null>()
  const { copyOf, wipe } = createSecretCopies(secrets)
  const watchers = new Set<() => void>()
  /** Whether the function could have noticed a stop. If not, its work is complete when it returns. */
  let mayKnowOfStop = false
  const isStopping = (): boolean => stop.signal.aborted
  const wakeWatchers = (): void => {
    for (const wake of [...watchers]) wake()
  }
  async function* watch(name: string): AsyncGenerator<Buffer, void, void> {
    over.signal.throwIfAborted()
    let last = copyOf(name)
    const { took, end: endWatch } = tracked.watch(name)
    try {
      yield last
      while (!over.signal.aborted && !stop.signal.aborted) {
        // The `.next` or `.previous` file of a rotation disappears when the rotation ends.
        if (!secrets.has(name)) return
        const value = copyOf(name)
        if (value === last) {
          took()
          await sleepUntilWoken(watchers, over.signal)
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
  const start = async (plan: Promise<IsolationPlan>, until: AbortSignal): Promise<RunningTask> => {
    // A program that is started after the stop belongs to the clean-up, and may use the rest of the grace period.
    const isCleanUp = stop.signal.aborted
    const isStopped = (): boolean => stop.signal.aborted && !isCleanUp
    const planned = await plan
    until.throwIfAborted()
    if (isStopped()) {
      mayKnowOfStop = true
      throw stop.signal.reason
    }
    const versions = secrets.versions()
    const started = await startTask(planned, { stdio: ['ignore', 'pipe', 'pipe'] })
    tracked.started(started, { level: planned.level, versions })
    const kill = (): void => {
      if (!terminated.has(started)) started.signal('SIGKILL')
    }
    running.add(started)
    until.addEventListener('abort', kill)
    void started.exited.then(() => {
      running.delete(started)
      until.removeEventListener('abort', kill)
    })
    if (until.aborted) kill()
    else if (isStopped()) terminate(started)
    return started
  }
  const terminate = (program: RunningTask): void => {
    if (program.child.exitCode !== null || program.child.signalCode !== null) return
    terminated.add(program)
    program.signal('SIGTERM')
  }
  const spawn: HandledTask['spawn'] = async (program, args = [], { signal, ...where } = {}): Promise<ProgramOutput> => {
    const until = signal === undefined ? over.signal : AbortSignal.any([over.signal, signal])
    until.throwIfAborted()
    const plan = planProgram(program, args, where)
    const starting = start(plan, until)
    programs.add(starting)
    try {
      const { child, exited } = await starting
      printer.take(child)
      const [stdout, stderr] = [keepOutput(child.stdout), keepOutput(child.stderr)]
      const printed = new Promise<void>((resolve) => {
        child.once('close', () => {
          resolve()
        })
      })
      const exit = await exited
      await printed
      const end = (await plan).level === 'namespace' ? decodeSignalExit(exit) : exit
      programCodes.add(end.code)
      return { ...end, stdout: stdout(), stderr: stderr() }
    } finally {
      programs.delete(starting)
    }
  }
  const task: HandledTask = {
    id,
    spec,
    secret: (name) => {
      over.signal.throwIfAborted()
      tracked.read(name)
      return copyOf(name)
    },
    secrets: { watch },
    spawn: (...given) => {
      const output = spawn(...given)
      // A program that the handler does not await must not cause an unhandled rejection.
      output.catch(() => undefined)
      return output
    },
  }
  let hasBegun = false
  const aborted = (): HandledExit => ({ ...endedBy('SIGTERM'), isAbortOnly: terminated.size === 0 })
  const act = async (): Promise<HandledExit> => {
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
      const { isStated, ...exit } = parseHandlerResult(work, await work(task, options), programCodes)
      if (!stop.signal.aborted) return { ...exit, isInterrupted: false }
      if (!isStated && (mayKnowOfStop || terminated.size > 0)) return aborted()
      return { ...exit, isInterrupted: terminated.size > 0 }
    } catch (thrown) {
      if (stop.signal.aborted && isAbort(thrown)) return aborted()
      return { code: 1, signal: null, message: describeThrown(thrown), isInterrupted: isStopping() }
    }
  }
  let giveUp: (exit: HandledExit) => void = () => undefined
  const givenUp = new Promise<HandledExit>((resolve) => {
    giveUp = resolve
  })
  const end = (): void => {
    over.abort(new ClusterError('TASK_INVALID', 'the task has ended'))
  }
  const exited = Promise.race([act(), givenUp]).finally(async () => {
    end()
    wipe()
    await Promise.allSettled([...programs].map(async (program) => await (await program).exited))
  })
  const signal = (name: NodeJS.Signals): void => {
    if (name === 'SIGKILL') {
      giveUp(endedBy(name))
      end()
      for (const program of running) program.signal(name)
    } else if (!hasBegun) giveUp(aborted())
    else if (!over.signal.aborted) for (const program of running) terminate(program)
    stop.abort()
    wakeWatchers()
  }
  return { exited, renewed: wakeWatchers, running: { pid: 0, signal } }
}
