// Implements `task.start`. Each program is isolated so that it can read only the files of its own task. It gets SIGTERM
// when the task is told to stop, and SIGKILL when the task ends.
//
// A level is a kind of isolation: `namespace`, `uid`, or `directory` for none. A program may run below wrappers, such
// as `unshare` and a shell, which set up that isolation. `child` is then the outermost wrapper.

import type { ChildProcess, StdioOptions } from 'node:child_process'
import { statSync } from 'node:fs'
import { dirname } from 'node:path'
import { awaitUnlessAborted, copyData, createSerialQueue, errorCodeOf, onAbort } from '@leastwise/base'
import { withSafeKill } from '@leastwise/base/node/safe-kill.ts'
import { unavailable } from '@leastwise/secrets/node/system-error.ts'
import { warnOfExposedFiles } from '../../isolation/exposed-files.ts'
import type { IsolationPlan } from '../../isolation/isolation-request.ts'
import { keepNewBlocksOut } from '../../isolation/visible-directories.ts'
import type { SecretsByName } from '../../placing/place-secrets.ts'
import type { RunningTask } from '../../processes/start-task.ts'
import { startWatchedTask } from '../../processes/watched-start.ts'
import { isSupervisorStop } from '../../system/supervisor-stop.ts'
import type { ProgramFiles, TaskFiles } from '../files/task-files.ts'
import type { OutcomeRecord } from '../task-outcome.ts'
import type { StartingTask } from '../task-types.ts'
import { createProgramGroup } from './program-group.ts'
import { planProgram } from './program-plan.ts'
import {
  copyValues,
  locateRequest,
  type ProgramRequest,
  readRequest,
  readStartOptions,
  wipeValues,
} from './program-request.ts'
import { routeSignals } from './program-signals.ts'
import { createTemporaryHomes, type TemporaryHome, type TemporaryHomes } from './temporary-homes.ts'
import { findUnwritable, warnOfUnwritable } from './unwritable-directories.ts'
import type { WorkerIsolation } from './worker-isolation.ts'

interface ProgramParts {
  readonly isolation: WorkerIsolation
  readonly files: TaskFiles
  readonly outcome: OutcomeRecord
  /** The programs get SIGTERM when it aborts, and no further one starts. */
  readonly signal: AbortSignal
  /** The grace period of a program without its own, and of a task in which no program runs. */
  readonly stopGraceMs: number
  readonly report: (error: unknown) => void
}

/** The programs of one task. */
export interface Programs {
  readonly start: StartingTask['start']
  /** Resolves when a process of the application has ended. It counts as one of the programs. */
  readonly adopt: (child: ChildProcess) => Promise<void>
  /** Resolves when no program runs or starts. It never rejects. */
  readonly ended: () => Promise<void>
  /** Whether a running program has mounted a directory that was removed since. */
  readonly haveLostFiles: () => boolean
  /** Returns the grace period for a stop that begins now: the longest one of the running programs. */
  readonly stopGraceMs: () => number
  /** Sends SIGKILL. Call it after `signal` has aborted. */
  readonly kill: () => Promise<void>
}

/** A shell ends with these if it cannot execute its command. */
const NOT_EXECUTED: readonly unknown[] = [126, 127]
/** A higher exit code may be that of a wrapper that a signal has ended. `exited` then has the code of its program. */
const HIGHEST_OWN_CODE = 128

const isRunning = (child: ChildProcess): boolean => (child.exitCode ?? child.signalCode) === null

/** Whether a stop signal has ended a child, and `child.kill` has not sent it. */
const isInterrupted = (child: ChildProcess): boolean =>
  !child.killed && isSupervisorStop(child.signalCode ?? child.exitCode)

const inodeOf = (path: string): number | undefined => statSync(path, { throwIfNoEntry: false })?.ino

const notExecuted = (code: unknown): Error =>
  new Error(
    `a program has ended with ${String(code)}, so a command was not found or not executable; if the worker is root, let all users run that command, and otherwise add its directory to the option share`,
  )

const notIsolated = (code: unknown): Error =>
  unavailable(`a program has not started, because its isolation failed with ${String(code)}; read its standard error`)

interface PreparedProgram {
  readonly plan: IsolationPlan
  readonly files: ProgramFiles
  /** Whether the directory that the program has mounted was removed since. */
  readonly isLost: () => boolean
  /** They are found before the start, because an application may remove them as soon as the program has ended. */
  readonly unwritableDirectories: readonly string[]
}

const releasingHomeFirst = (files: ProgramFiles, home: TemporaryHome): ProgramFiles => ({
  ...files,
  release: async () => await home.remove().finally(files.release),
})

const callingFirst = (onRelease: () => void, files: ProgramFiles): ProgramFiles => ({
  ...files,
  release: async () => {
    onRelease()
    await files.release()
  },
})

/**
 * Tests the machine, checks the request, and waits until the program's files are there.
 *
 * The test, called the probe, and the files both need room on the tmpfs. While the task waits for room, it may empty
 * `task.directory`. Otherwise waiting tasks could hold all the room.
 */
async function prepareProgram(
  { isolation, files, outcome, signal, report }: ProgramParts,
  givenRequest: ProgramRequest,
  ownValues: SecretsByName | undefined,
  homes: TemporaryHomes,
): Promise<PreparedProgram> {
  const probe: WorkerIsolation['probe'] = async () =>
    await awaitUnlessAborted(isolation.probe(), signal).catch((error: unknown) => {
      // A full tmpfs says nothing about the isolation, and the probe is repeated when there is room.
      if (errorCodeOf(error) !== 'MOUNT_FULL') outcome.probeFailed(error)
      throw error
    })
  signal.throwIfAborted()
  let provided: ProgramFiles | undefined
  let allowNewBlocks: (() => void) | undefined
  try {
    const { capabilities, root: filesRoot } = await files.retryWhileFull(probe)
    const isSuperuser = capabilities.root
    // The strongest level comes first.
    const [level = 'directory'] = capabilities.levels
    const request = locateRequest(givenRequest, capabilities, isolation.home)
    if (level === 'namespace' && !isSuperuser) allowNewBlocks = keepNewBlocksOut(request)
    if (level !== 'directory') warnOfExposedFiles(request, isSuperuser)
    // If the worker is the superuser, the program runs as another user, who gets a copy of the files in `filesRoot`.
    provided = await files.provide({ root: isSuperuser ? filesRoot : undefined, ownValues })
    const { directory, user } = provided
    const unwritableDirectories = user === undefined ? [] : findUnwritable(request, user.uid)
    const home = level === 'namespace' ? undefined : await homes.provide(request, user)
    if (home !== undefined) provided = releasingHomeFirst(provided, home)
    const plan = planProgram(capabilities, home?.request ?? request, provided)
    // A mount keeps showing a directory that was removed. One that is created again has another inode.
    const inode = inodeOf(dirname(directory))
    return {
      plan,
      files: allowNewBlocks === undefined ? provided : callingFirst(allowNewBlocks, provided),
      isLost: () => level === 'namespace' && inodeOf(dirname(directory)) !== inode,
      unwritableDirectories,
    }
  } catch (error) {
    allowNewBlocks?.()
    await provided?.release().catch(report)
    // The wait for room may have emptied `task.directory`, and `run` may fall back to a program that reads it.
    if (files.isEmptied()) await files.refill()
    throw error
  }
}

/** Starts a program, unless its task was told to stop meanwhile. A program that has not started keeps no files. */
async function launchProgram(
  { signal, report }: ProgramParts,
  { plan, files }: PreparedProgram,
  stdio: StdioOptions,
  stopSignal: NodeJS.Signals | undefined,
): ReturnType<typeof startWatchedTask> {
  try {
    signal.throwIfAborted()
    return await startWatchedTask(plan, stdio, stopSignal)
  } catch (error) {
    await files.release().catch(report)
    throw error
  }
}

/**
 * Records how a started program ends, and explains a failure to the application. Returns the function that signals it.
 */
function watchProgram(
  { outcome, signal, report }: ProgramParts,
  running: Awaited<ReturnType<typeof startWatchedTask>>,
  { plan, unwritableDirectories }: PreparedProgram,
): { readonly send: RunningTask['signal']; readonly explained: Promise<void> } {
  const { child, exited } = running
  const route = routeSignals(running, { level: plan.level, stopping: signal, report })
  let isToldToStop = false
  let hasEndedByItself = false
  const send: typeof route = (name) => {
    isToldToStop ||= isSupervisorStop(name) && isRunning(child)
    route(name)
  }
  outcome.started()
  // The exit is recorded here already, because `run` may reject at this event, and only the first failure counts. The
  // promise `exited` resolves later. A code that may be a wrapper's is left to that promise.
  child.once('exit', (code) => {
    hasEndedByItself = !isToldToStop && !signal.aborted
    if (!isToldToStop && isInterrupted(child)) outcome.interrupted()
    if (code !== null && code <= HIGHEST_OWN_CODE) outcome.exited(code, child)
  })
  const explained = exited.then(async ({ code }) => {
    outcome.exited(code, child)
    // A stop of the task may end a wrapper in any way.
    if (!isToldToStop && (await running.hasSetupFailed)) {
      outcome.setupFailed(child)
      report(notIsolated(code))
    } else if (NOT_EXECUTED.includes(code)) report(notExecuted(code))
    else if (hasEndedByItself && code !== null && code !== 0) warnOfUnwritable(unwritableDirectories, code)
  })
  return { send, explained }
}

/** Returns the function that signals a process that the application has spawned itself. */
function createSignalSender(child: ChildProcess): RunningTask['signal'] {
  return (name) => {
    // A child with the task's `signal` gets SIGTERM from Node. Many programs give up their work at a second one.
    if (name === 'SIGTERM') queueMicrotask(() => child.killed || child.kill(name))
    else child.kill(name)
  }
}

/** Records how a process that the application has spawned itself has ended. */
function recordAdoptedExit(outcome: OutcomeRecord, child: ChildProcess): void {
  outcome.adopted()
  if (isInterrupted(child)) outcome.interrupted()
  // The `exitCode` of a failed `spawn` is the number of a system error.
  outcome.exited(child.pid === undefined ? null : child.exitCode)
}

export function createPrograms(parts: ProgramParts): Programs {
  const { outcome, signal, report } = parts
  const inTurn = createSerialQueue()
  const group = createProgramGroup()
  const homes = createTemporaryHomes()
  /** The processes of `start`. One that `run` returns must not get each signal twice. */
  const children = new WeakSet<ChildProcess>()
  /** For each running program, whether its mounted directory was removed. */
  const lostMountChecks = new Set<() => boolean>()

  const start: Programs['start'] = async (command, args = [], givenOptions = {}) => {
    const options = readStartOptions(givenOptions)
    const givenRequest = readRequest(command, args, options)
    const stdio = copyData(options.stdio ?? 'ignore')
    const ownValues = options.files && copyValues(options.files)
    const prepared = inTurn(async () => await prepareProgram(parts, givenRequest, ownValues, homes))
    const program = await prepared.finally(() => wipeValues(ownValues))
    const running = await launchProgram(parts, program, stdio, options.stopSignal)
    const { child, exited } = running
    const { send, explained } = watchProgram(parts, running, program)
    lostMountChecks.add(program.isLost)
    child.once('exit', () => lostMountChecks.delete(program.isLost))
    children.add(child)
    group.add({ send, stopGraceMs: options.stopGraceMs ?? parts.stopGraceMs }, explained)
    const { update, release } = program.files
    const released = exited.then(release, release).catch(report)
    // `release` removes a temporary home. An application that has awaited a program must find none of its files.
    const exitedAndReleased = released.then(async () => await exited)
    group.waitFor(exitedAndReleased)
    return { child, exited: exitedAndReleased, signal: send, ...(update && { updateFiles: update }) }
  }
  onAbort(signal, () => group.signalAll('SIGTERM'))
  return {
    start: async (...startArguments) => {
      const started = start(...startArguments)
      group.waitFor(started.catch(outcome.startFailed))
      return await started
    },
    adopt: async (child) => {
      // Without a listener, a failed `spawn` or the abort of its `signal` would end the worker.
      if (child.listenerCount('error') === 0) child.on('error', (error) => signal.aborted || report(error))
      if (children.has(child)) return
      withSafeKill(child)
      if (isRunning(child)) {
        // A child without a pid has failed to spawn, and never emits `exit`.
        const lastEvent = child.pid === undefined ? 'error' : 'exit'
        const exited = new Promise((resolve) => child.once(lastEvent, resolve))
        group.add({ send: createSignalSender(child), stopGraceMs: parts.stopGraceMs }, exited)
        await exited
      }
      recordAdoptedExit(outcome, child)
    },
    ended: group.ended,
    stopGraceMs: () => group.longestGraceMs() ?? parts.stopGraceMs,
    haveLostFiles: () => [...lostMountChecks].some((isLost) => isLost()),
    // The signals are sent at once. The promise does not wait for the programs to end.
    kill: async () => {
      group.signalAll('SIGKILL')
    },
  }
}
