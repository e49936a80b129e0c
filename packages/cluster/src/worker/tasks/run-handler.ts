import type { ChildProcess } from 'node:child_process'
import { constants } from 'node:os'
import type { Secret } from '@leastwise/secrets'
import { type IsolationPlan, type RunningTask, startTask, type TaskExit } from '@leastwise/secrets/node'
import { ClusterError } from '../../errors.ts'
import { createSharedAbort } from '../../system/shared-abort.ts'
import { sleepUntilWoken } from '../../system/sleepers.ts'
import type { TaskPrinter } from '../output/task-output.ts'
import type { TaskSecrets } from '../secrets/task-secrets.ts'
import type { AttendedTask } from './attend-task.ts'
import { describeThrown, isAbort, resultOf } from './handler-result.ts'
import type { HandledExit } from './task-end.ts'
import type { HandledTask, ProgramOutput, TaskHandler } from './task-handler.ts'

/** Of each output so much is kept. */
// Limit (Secrets and tasks): each stream of a program that a task's function starts | $ | the rest is dropped
const MAX_OUTPUT_BYTES = 1024 * 1024
const SIGNALLED = 128

/** What a program of a task finds around it. */
export type ProgramPlace = Pick<NonNullable<Parameters<HandledTask['spawn']>[2]>, 'cwd' | 'env'>

/** What a handler is to do, and with what. */
export interface HandlerWork extends Pick<HandledTask, 'id' | 'spec'> {
  /** They live for longer than the handler. */
  readonly secrets: Pick<TaskSecrets, 'has' | 'valueOf' | 'versions'>
  /** Told of each way in which the handler reads them. */
  readonly attended: Pick<AttendedTask, 'read' | 'started' | 'watch'>
  /** Resolves once the files of the secrets are there. */
  readonly planOf: (program: string, args: readonly string[], where: ProgramPlace) => Promise<IsolationPlan>
  readonly printer: Pick<TaskPrinter, 'take'>
}

/** Keeps the first bytes that somebody prints, and reads on, so that nobody waits for a reader. */
function keepOutput(stream: ChildProcess['stdout']): () => string {
  const chunks: Buffer[] = []
  let left = MAX_OUTPUT_BYTES
  stream?.on('data', (chunk: Buffer) => {
    if (left > 0) chunks.push(chunk.subarray(0, left))
    left -= chunk.length
  })
  return () => Buffer.concat(chunks).toString('utf8')
}

/** A task's first process in its namespace is a shell, which tells of a signal by an exit code. */
function asEnded({ code, signal }: TaskExit): TaskExit {
  const name = Object.entries(constants.signals).find(([, number]) => number + SIGNALLED === code)?.[0]
  return name === undefined ? { code, signal } : { code: null, signal: name as NodeJS.Signals }
}

const endedBy = (signal: NodeJS.Signals): HandledExit => ({ code: null, signal, message: '', isInterrupted: true })

/** Copies of a task's secrets for its handler, until the task is over. */
function copiesOf({ valueOf }: HandlerWork['secrets']): {
  readonly copyOf: HandledTask['secret']
  readonly wipe: () => void
} {
  const copies = new Map<Secret, Buffer>()
  return {
    copyOf: (name) => {
      const secret = valueOf(name)
      // Not from Node's pool, which it would share with others.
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
 * Lets a host's function do a task. Programs that the function has not waited for end with the task.
 *
 * SIGTERM aborts the function's signal and goes to its programs. SIGKILL kills the programs and gives the function up.
 */
export function runHandler(
  handler: Promise<TaskHandler>,
  { id, spec, secrets, attended, planOf, printer }: HandlerWork,
): {
  readonly running: Pick<RunningTask, 'pid' | 'signal'>
  readonly exited: Promise<HandledExit>
  /** To be called when there are other secrets. */
  readonly renewed: () => void
} {
  const stop = createSharedAbort()
  const over = createSharedAbort()
  const programs = new Set<Promise<RunningTask>>()
  const running = new Set<RunningTask>()
  /** Programs that have got SIGTERM. Only the end of the grace period kills them. */
  const terminated = new Set<RunningTask>()
  const programCodes = new Set<number | null>()
  const { copyOf, wipe } = copiesOf(secrets)
  const watchers = new Set<() => void>()
  /** Whether the function can know of a stop. One that cannot has done all its work when it returns. */
  let mayKnowOfStop = false
  const isStopping = (): boolean => stop.signal.aborted
  const wakeWatchers = (): void => {
    for (const wake of [...watchers]) wake()
  }
  async function* watch(name: string): AsyncGenerator<Buffer, void, void> {
    over.signal.throwIfAborted()
    let last = copyOf(name)
    const { took, end: endWatch } = attended.watch(name)
    try {
      yield last
      while (!over.signal.aborted && !stop.signal.aborted) {
        // The other value of a rotation goes with it.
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
    attended.started(started, { level: planned.level, versions })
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
    const plan = planOf(program, args, where)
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
      const end = (await plan).level === 'namespace' ? asEnded(exit) : exit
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
      attended.read(name)
      return copyOf(name)
    },
    secrets: { watch },
    spawn: (...given) => {
      const output = spawn(...given)
      // A handler that does not wait for a program is not to end this process with it.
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
      const { isStated, ...exit } = resultOf(work, await work(task, options), programCodes)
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
