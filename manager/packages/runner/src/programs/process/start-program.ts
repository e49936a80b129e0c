// Starts a program without isolation, and ends its processes when it or this process ends.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { checkArgument, numberRule, OBJECT, readOptions, withoutPrototype } from '@leastwise/base'
import { WORDS } from '@leastwise/secrets/node/program-rules.ts'
import { systemCode } from '@leastwise/secrets/node/system-error.ts'
import { findProgram } from '@leastwise/worker/isolation/system-programs.ts'
import { flatten, programsOf, type TaskProcess } from '@leastwise/worker/processes/process-tree.ts'
import { createReload } from '@leastwise/worker/processes/reload-signal.ts'
import type { RunningTask, TaskExit } from '@leastwise/worker/processes/start-task.ts'
import { sendSignal, startOf, systemProcesses, until } from '@leastwise/worker/processes/task-processes.ts'
import { watchGroupSignals } from './group-signals.ts'
import { parseProcessGroup } from './parse-process-group.ts'
import { startProgramKeeper } from './program-keeper.ts'

/** A program that {@link startProgram} has started. */
export interface RunningProgram extends Pick<RunningTask, 'pid' | 'reload'> {
  /** Resolves when the program has ended, and its remaining processes are gone. */
  readonly exited: Promise<TaskExit>
  /** Sends a signal to the program. SIGKILL also goes to its other processes. */
  readonly signal: (name: NodeJS.Signals) => void
  /** Passes on a signal that this process has received, unless a terminal has also sent it to the program. */
  readonly forward: (name: NodeJS.Signals) => void
}

const START_PROGRAM_OPTIONS = { env: OBJECT, graceMs: numberRule('a number from 0 up', (ms) => ms >= 0) }

/** Skips a process that this user may not inspect or signal, such as a child of `sudo`. */
function ifPermitted<Result>(act: () => Result): Result | null {
  try {
    return act()
  } catch (error) {
    if (systemCode(error) === 'EPERM' || systemCode(error) === 'EACCES') return null
    throw error
  }
}

/** Whether a process group has a member. This is much cheaper than to read the state of each process. */
function hasMembers(groupId: number): boolean {
  try {
    return process.kill(-groupId, 0)
  } catch (error) {
    return systemCode(error) !== 'ESRCH'
  }
}

const groupOf = (pid: number) => parseProcessGroup(ifPermitted(() => systemProcesses.read(pid, 'stat')) ?? '')

function send(pids: readonly number[], name: NodeJS.Signals): void {
  for (const pid of pids) ifPermitted(() => sendSignal(systemProcesses, pid, name))
}

/** Remembers the processes of the program with this pid, so that they can be ended after the program. */
function trackProcesses(programPid: number) {
  /** The start time tells a process from a later one with the same pid. */
  const startTimes = new Map<number, number | null>()
  const remember = (pids: readonly number[]): void => {
    for (const pid of pids) startTimes.set(pid, startOf(systemProcesses, pid))
  }
  /** Also remembers the members of the program's group, and returns all remembered processes that still live. */
  const remaining = (): readonly number[] => {
    if (hasMembers(programPid)) remember(systemProcesses.list().filter((pid) => groupOf(pid).groupId === programPid))
    return [...startTimes]
      .filter(([pid, startedAt]) => startedAt !== null && startedAt === startOf(systemProcesses, pid))
      .map(([pid]) => pid)
  }
  return { remember, remaining }
}

/**
 * Starts a program with the user, the standard streams and the terminal of this process. It is not isolated. If the
 * system has `sh`, the program is killed when this thread ends or this process is killed. In the first moment after
 * the start, the program is found only by `LEASTWISE_SECRETS_DIR` in `env`. So give each program its own directory.
 *
 * When the program ends, its remaining processes get SIGTERM, and SIGKILL after `graceMs`. Without a terminal, those
 * are the processes of its group. With a terminal, they are the descendants that it had at a signal.
 *
 * @throws Error of `node:child_process` if the program cannot be started.
 */
export async function startProgram(
  words: readonly string[],
  options: { readonly env: NodeJS.ProcessEnv; readonly graceMs: number },
): Promise<RunningProgram> {
  checkArgument('startProgram', 'the command', words, WORDS)
  const { env, graceMs } = readOptions('startProgram', options, START_PROGRAM_OPTIONS)
  const [command = '', ...args] = words
  // Node can create a process group only together with a session, and a new session has no terminal. So the program
  // gets a group of its own (`detached`) only if there is no terminal to lose.
  const { hasTerminal } = groupOf(process.pid)
  const sh = findProgram('sh')
  const ownEnv = withoutPrototype(env)
  const keeper = sh === null ? null : startProgramKeeper(sh, ownEnv)
  // With a terminal, the program shares our group. `forward` must not repeat a signal that the whole group has got.
  const groupSignals = hasTerminal ? watchGroupSignals(sh) : null
  const dismissHelpers = (): void => {
    keeper?.dismiss()
    groupSignals?.close()
  }
  const start = async () => {
    const started = spawn(command, args, { env: ownEnv, stdio: 'inherit', detached: !hasTerminal })
    if (started.pid !== undefined) keeper?.watch(started.pid)
    await once(started, 'spawn')
    return started
  }
  const child = await start().catch((error: unknown) => {
    dismissHelpers()
    throw error
  })
  const { pid = 0 } = child
  const isRunning = (): boolean => child.exitCode === null && child.signalCode === null
  // The level `directory` says that the program is the started process itself, with no namespace around it.
  const readProcessTrees = (): readonly TaskProcess[] =>
    (isRunning() ? ifPermitted(() => programsOf(systemProcesses, { pid, level: 'directory' })) : null) ?? []
  const { remember, remaining } = trackProcesses(pid)
  /** Whether the program has ended, and its remaining processes were killed. */
  let isOver = false
  const signal = (name: NodeJS.Signals): void => {
    // With a terminal, the program has no group of its own. So its descendants are noted while it still lives.
    if (hasTerminal) remember(flatten(readProcessTrees()).map((found) => found.pid))
    if (isRunning()) send([pid], name)
    if (name === 'SIGKILL' && !isOver) send(remaining(), name)
  }
  const awaitEnd = async (): Promise<TaskExit> => {
    await once(child, 'exit')
    const deadline = performance.now() + graceMs
    send(remaining(), 'SIGTERM')
    await until(systemProcesses, () => performance.now() >= deadline || remaining().length === 0)
    signal('SIGKILL')
    isOver = true
    dismissHelpers()
    return { code: child.exitCode, signal: child.signalCode }
  }
  const forward = async (name: NodeJS.Signals): Promise<void> => {
    if (isOver) return
    const hasReachedOurGroup = (await groupSignals?.hasReachedGroup(name)) === true
    if (!hasReachedOurGroup) signal(name)
    // A program such as `timeout` makes a group of its own, which has missed the signal.
    else if (isRunning() && groupOf(pid).groupId === pid)
      ifPermitted(() => sendSignal(systemProcesses, pid, name, 'group'))
  }
  return {
    pid,
    exited: awaitEnd(),
    signal,
    forward: (name) => void forward(name),
    reload: (name) => createReload(systemProcesses, readProcessTrees, name),
  }
}
