import { type Clock, createDeadline, whenAborted } from '@leastwise/base'
import { waitAtMost } from '@leastwise/base/node/clock.ts'
import { pause } from '@leastwise/base/node/pauses.ts'
import { MAX_STOP_GRACE_MS, stopGracefully, timeLimitOf, WORKER_STOPPING_MESSAGE } from '@leastwise/contract'
import { isSupervisorStop, SUPERVISOR_LAG_MS } from '@leastwise/worker/system/supervisor-stop.ts'
import { createFileRemover } from '../secrets/tasks/remove-files.ts'
import { createDeletedFileWatcher } from '../secrets/tasks/restore-files.ts'
import { createCheckedStart, type TaskRunOptions, type TaskSupervisorParts, type Waiting } from './checked-start.ts'
import type { LaunchedTask } from './deliver-and-start.ts'
import { type ProgramOrHandlerExit, type StopReason, toTaskEnd, toTimedOutTaskEnd } from './task-end.ts'
import { createTaskStatusReporter, type PostTaskStatus } from './task-reports.ts'

/** Tracks each task of a worker from its start until its outcome is reported. */
export interface TaskSupervisor {
  /** Resolves when the files from the worker's previous run are wiped. */
  readonly ready: Promise<void>
  readonly post: PostTaskStatus
  /**
   * Resolves when the task is running, or when it is certain that the task will not run.
   *
   * @param after - The task is prepared at once, but runs only after this promise has resolved.
   */
  readonly start: (turn: Waiting, after?: Promise<void>) => Promise<void>
  /** Whether the task was started, and its outcome is not reported yet. */
  readonly has: (taskId: string) => boolean
  /** Whether the task is running, and was not told to stop. */
  readonly isRunning: (taskId: string) => boolean
  /** Returns the process id of a running task that has started a program, or null. It is 0 for a function. */
  readonly programPidOf: (taskId: string) => number | null
  /** Whether the node has reached its limit of running tasks. A task counts until its grace period is over. */
  readonly isFull: () => boolean
  /** Delivers new secret values to a task. Call this function when the task's secrets may have changed. */
  readonly renew: (taskId: string) => void
  /** Stops a task that the manager no longer wants. Resolves when the task has ended. */
  readonly stop: (taskId: string) => Promise<void>
  /** Stops every task within its grace period. */
  readonly stopAll: () => Promise<void>
  /** Kills every task, and wipes every file and secret. Returns how many secrets and task directories remain. */
  readonly wipe: () => Promise<{ readonly held: number; readonly files: number }>
  /** Wipes the files of a task from an earlier run of the worker, and reports that to the manager. */
  readonly wipeEarlierRun: (taskId: string) => void
}

/** The state of a task for which `TaskSupervisor.start` was called. */
interface StartedTask {
  readonly id: string
  readonly graceMs: number
  /**
   * Aborts when the task is stopped before it runs, or is killed by `wipe`. No file is delivered to the task after
   * that.
   */
  readonly cancelled: AbortController
  stopReason: StopReason | null
  /** Whether new secrets may have arrived before the task was running. */
  hasNewSecrets: boolean
  /** The running task; null before it starts, and after it has exited. */
  launched: LaunchedTask | null
  readonly ended: Promise<void>
}

/** How long a stopping worker waits for the tasks that it has killed. */
const KILL_WAIT_TIMEOUT_MS = 10_000

export const nodeStoppingError = (): Error => new Error('this node is stopping its tasks')

/** Waits until the tasks have stopped or the signal aborts, and keeps the process alive meanwhile. */
async function waitUnlessAborted(stopped: Promise<void>, signal: AbortSignal): Promise<void> {
  // This timer keeps the process alive. The timers of an injected clock may not do so.
  const alive = setInterval(() => undefined, MAX_STOP_GRACE_MS)
  await Promise.race([stopped, whenAborted(signal)]).finally(() => {
    clearInterval(alive)
  })
}

/** Resolves with true if the time limit is reached before the task has exited, and otherwise with false. */
async function timesOutBeforeExit(exited: Promise<unknown>, ms: number, clock: Pick<Clock, 'sleep'>): Promise<boolean> {
  const over = new AbortController()
  const cancel = (): void => {
    over.abort()
  }
  exited.then(cancel, cancel)
  return await clock.sleep(ms, { signal: over.signal }).then(
    () => true,
    () => false,
  )
}

const mayPrecedeStop = (
  { hasPrograms }: LaunchedTask,
  { code, signal, isInterrupted }: ProgramOrHandlerExit,
): boolean => hasPrograms() && !isInterrupted && isSupervisorStop(signal ?? code)

/** A supervisor may signal a program before its worker. That end must not count as a failure of a service. */
async function awaitWorkerStop(run: StartedTask, wiped: Promise<void>): Promise<StopReason | null> {
  await Promise.all([wiped, pause(SUPERVISOR_LAG_MS)])
  return run.stopReason === 'worker' ? 'worker' : null
}

const programPidOf = (launched: LaunchedTask | null | undefined): number | null =>
  launched?.hasPrograms() === true ? launched.running.pid : null

export function createTaskSupervisor(options: TaskRunOptions, parts: TaskSupervisorParts): TaskSupervisor {
  const { hold, board, reporter } = parts
  const { mount, history, announce, clock } = options
  const files = createFileRemover(mount, announce, clock)
  const fileWatch = createDeletedFileWatcher(mount, announce, clock)
  const started = new Map<string, StartedTask>()
  const killing = new AbortController()
  const ready = files.removeAll()
  let isStopping = false
  const { post, ...statuses } = createTaskStatusReporter({ ...options, board, isStopping: () => isStopping })
  const launch = createCheckedStart(options, parts, { files, fileWatch, post })

  const wipeTask = async (taskId: string): Promise<void> => {
    fileWatch.remove(taskId)
    parts.identities.close(taskId)
    await files.removeIfPlaced(taskId, () => {
      reporter.wiped(taskId)
    })
    hold.release(taskId)
  }

  /**
   * Wipes the files of a task from the worker's previous run, and reports the wipe. That run may already have wiped the
   * files, but its report may not have reached the manager.
   */
  const wipeEarlierRun = (taskId: string): void => {
    void files.remove(taskId, () => reporter.wipedAll(taskId))
  }
  // The files of interrupted tasks are wiped here. Some of these tasks may have been removed since, so no assignment
  // would trigger their wipe.
  for (const taskId of history.interrupted ?? []) wipeEarlierRun(taskId)

  const terminate = ({ graceMs }: StartedTask, { running, exited }: LaunchedTask): void => {
    stopGracefully({ ...running, exited }, killing.signal.aborted ? 0 : graceMs, clock)
  }

  const stop = (run: StartedTask, reason: StopReason): void => {
    if (run.stopReason !== null) return
    run.stopReason = reason
    if (run.launched === null) run.cancelled.abort(nodeStoppingError())
    else terminate(run, run.launched)
  }

  const follow = async (run: StartedTask, launched: LaunchedTask, limitMs: number | null): Promise<void> => {
    const { exited, printer, renew } = launched
    run.launched = launched
    statuses.reportRunning(run.id, launched, () => run.launched === null)
    if (run.hasNewSecrets) renew()
    if (run.stopReason !== null) terminate(run, launched)
    const isLate = limitMs !== null && (await timesOutBeforeExit(exited, limitMs, clock)) && run.stopReason === null
    if (isLate) stop(run, 'unwanted')
    const exit = await exited
    run.launched = null
    const masked = { ...exit, message: printer.mask(exit.message, exit.code === 0 ? 'result' : 'error') }
    const wiped = wipeTask(run.id)
    const reason = run.stopReason ?? (mayPrecedeStop(launched, exit) ? await awaitWorkerStop(run, wiped) : null)
    const end = isLate ? toTimedOutTaskEnd(masked, limitMs) : toTaskEnd(masked, reason)
    await statuses.storeAndReport(run.id, end, () => wiped.then(printer.end))
    announce({ event: 'task-ended', taskId: run.id, exitCode: exit.code, signal: exit.signal })
  }

  const start = async (turn: Waiting, after?: Promise<void>): Promise<void> => {
    const { id, container } = turn.task
    const cancelled = new AbortController()
    const launching = launch(turn, after, cancelled.signal)
    const run: StartedTask = {
      id,
      graceMs: container.stopGraceMs,
      cancelled,
      stopReason: null,
      hasNewSecrets: false,
      launched: null,
      ended: launching
        .then(
          async (launched) => {
            await follow(run, launched, timeLimitOf(turn.task))
          },
          async (error: unknown) => {
            // A stop request that arrives while the files are being wiped does not change the task's result.
            const { stopReason } = run
            await wipeTask(id)
            await statuses.reject(id, error, stopReason)
          },
        )
        .finally(() => {
          started.delete(id)
          parts.onEnded(id)
        }),
    }
    started.set(id, run)
    await launching.catch(async () => {
      await Promise.all([run.ended, after])
    })
  }

  const stopAll = async (): Promise<void> => {
    const isFirst = !isStopping
    isStopping = true
    for (const run of started.values()) {
      // This report tells the manager to assign no more tasks to this node. After the report, callers that wait for
      // this task also wait for the task's grace period.
      if (isFirst && run.launched !== null)
        post(run.id, 'running', { pid: run.launched.running.pid, message: WORKER_STOPPING_MESSAGE })
      stop(run, 'worker')
    }
    await Promise.all([ready, ...[...started.values()].map(({ ended }) => ended)])
  }

  return {
    ready,
    post,
    start,
    wipeEarlierRun,
    has: (taskId) => started.has(taskId),
    isRunning: (taskId) => started.get(taskId)?.stopReason === null && started.get(taskId)?.launched !== null,
    programPidOf: (taskId) => programPidOf(started.get(taskId)?.launched),
    isFull: () => started.size >= (options.maxTasks ?? Infinity),
    renew: (taskId) => {
      const run = started.get(taskId)
      if (run === undefined) return
      run.hasNewSecrets = true
      run.launched?.renew()
    },
    stop: async (taskId) => {
      const run = started.get(taskId)
      if (run === undefined) return
      stop(run, 'unwanted')
      await run.ended
    },
    stopAll: async () => {
      const longestMs = [...started.values()].reduce((most, { graceMs }) => Math.max(most, graceMs), 0)
      // The wait has a time limit, so that a process that survives SIGKILL cannot block the worker's stop.
      using limit = createDeadline(killing.signal, Math.min(longestMs, MAX_STOP_GRACE_MS) + KILL_WAIT_TIMEOUT_MS, clock)
      await waitUnlessAborted(stopAll(), limit.signal)
    },
    wipe: async () => {
      killing.abort()
      const ended = stopAll()
      for (const { cancelled, launched } of started.values()) {
        cancelled.abort(nodeStoppingError())
        launched?.running.signal('SIGKILL')
      }
      await fileWatch.close()
      await files.removeAll()
      hold.clear()
      await waitAtMost(ended, KILL_WAIT_TIMEOUT_MS)
      return { held: hold.size(), files: await files.leave() }
    },
  }
}
