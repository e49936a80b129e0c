// A program may run below wrapper processes, and may have children. This file makes an application's signal reach the
// right ones: a reload signal goes to the topmost processes that handle it, and any other signal to all.

import { constants } from 'node:os'
import { checkArgument, type Rule, textRule } from '@leastwise/base'
import type { IsolationLevel } from '../../isolation/isolation-capabilities.ts'
import { flatten, programsOf } from '../../processes/process-tree.ts'
import type { RunningTask } from '../../processes/start-task.ts'
import { sendSignal, systemProcesses, until } from '../../processes/task-processes.ts'

export const SIGNAL_NAME: Rule = /* @__PURE__ */ textRule('the name of a signal, such as SIGHUP', (name) =>
  Object.hasOwn(constants.signals, name),
)

/** Daemons reload on these. Each one kills a process without a handler, such as a start script or a child. */
const RELOAD_SIGNALS: readonly NodeJS.Signals[] = ['SIGHUP', 'SIGUSR1', 'SIGUSR2']

// Limit: time for a program of `task.start` to handle a reload signal.
// Beyond it: each of its processes gets the signal.
const HANDLER_WAIT_MS = 10_000

interface RouteParts {
  readonly level: IsolationLevel
  /** Aborts when the program's task is told to stop. */
  readonly stopping: AbortSignal
  readonly report: (error: unknown) => void
}

const isRunning = ({ child }: RunningTask): boolean => (child.exitCode ?? child.signalCode) === null

/** Sends a signal to all processes of a program. */
function signalAll(program: RunningTask, level: IsolationLevel, name: NodeJS.Signals): void {
  // The signals that stop a task take the usual way. All others go directly to the programs in the namespace.
  const isDirect = level === 'namespace' && name !== 'SIGTERM' && name !== 'SIGKILL' && isRunning(program)
  const processes = isDirect ? flatten(programsOf(systemProcesses, { pid: program.pid, level })) : []
  if (processes.length === 0) program.signal(name)
  for (const { pid } of processes) sendSignal(systemProcesses, pid, name)
}

/** Returns a function that sends a reload signal. It waits for a handler, because a starting program has none yet. */
function createReloadSender(program: RunningTask, { level, stopping, report }: RouteParts): RunningTask['signal'] {
  /** The signals that wait for a handler. Like the kernel, this keeps only one of each name. */
  const pendingNames = new Set<NodeJS.Signals>()

  const sendToAll = (name: NodeJS.Signals): void => {
    try {
      signalAll(program, level, name)
    } catch (error) {
      report(error)
    }
  }
  /** Sends a pending signal if a process handles it, or if its time is over. Returns whether the wait has ended. */
  const trySend = (name: NodeJS.Signals, deadline: number): boolean => {
    const isLate = performance.now() >= deadline
    if (!isLate && isRunning(program) && !program.tell(name)) return false
    pendingNames.delete(name)
    // A program without a handler must not go on with its former files. But a stopping one keeps its grace period.
    if (isLate && !stopping.aborted) sendToAll(name)
    return true
  }
  return (name) => {
    if (!isRunning(program) || pendingNames.has(name)) return
    // Without `/proc`, as on macOS, no handler is visible. The first process is then the best choice.
    const showsHandlers = level !== 'directory' || systemProcesses.read(program.pid, 'status') !== null
    if (!showsHandlers) {
      sendSignal(systemProcesses, program.pid, name)
      return
    }
    const deadline = performance.now() + HANDLER_WAIT_MS
    pendingNames.add(name)
    void until(systemProcesses, () => trySend(name, deadline))
  }
}

/**
 * Returns a function that signals a program of `task.start`, and makes `child.kill` call it where `child` may be the
 * wrong receiver. In a namespace, `child` is `unshare`. It ignores SIGTERM, and a signal such as SIGHUP would kill it
 * together with the program.
 */
export function routeSignals(program: RunningTask, parts: RouteParts): RunningTask['signal'] {
  const { child } = program
  const { level } = parts
  const sendReload = createReloadSender(program, parts)
  const send: RunningTask['signal'] = (name) => {
    checkArgument('program.signal', 'name', name, SIGNAL_NAME)
    if (RELOAD_SIGNALS.includes(name)) sendReload(name)
    else signalAll(program, level, name)
  }
  // An application may call `child.kill` in place of `signal`. Node's own method stays for a number, for an ended
  // process, and for a signal that `child` may get itself.
  const kill = child.kill.bind(child)
  child.kill = (name = 'SIGTERM') => {
    if (typeof name === 'number' || !isRunning(program)) return kill(name)
    if (level !== 'namespace' && !RELOAD_SIGNALS.includes(name)) return kill(name)
    send(name)
    Object.assign(child, { killed: true })
    return true
  }
  return send
}
