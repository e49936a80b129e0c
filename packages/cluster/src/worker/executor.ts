import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises'
import { createHold, type RefusedValue } from '@leastwise/secrets'
import type { AssignmentSet, Task, TaskState, Worker } from '@leastwise/swarm'
import { describeSystemError } from '../data-directory.ts'
import { deadlineOf } from '../deadline.ts'
import { publicFace } from '../errors.ts'
import { sleepUntilWoken } from '../sleepers.ts'
import { MAX_STOP_GRACE_MS, stopGracefully } from '../stop-grace.ts'
import { WORKER_STOPS } from '../task-message.ts'
import type { Admission } from '../trust/admission.ts'
import { createAssignmentCheck } from './assignment-check.ts'
import { type HeldTask, isPart, toHold, wipeSet } from './held-set.ts'
import { type LaunchedTask, type LaunchOptions, launchTask } from './launch-task.ts'
import { createOutputStore } from './output-store.ts'
import { createFileWatch } from './put-back.ts'
import { createSecretNews } from './secret-news.ts'
import { checkSecretReach } from './secret-reach.ts'
import { createStatusBoard } from './status-board.ts'
import { createFileReturn } from './take-back.ts'
import { fitsProtocol, type StopReason, taskEndOf } from './task-end.ts'
import { type TaskEnd, type TaskHistory, UNKNOWN_END } from './task-history.ts'
import { FRESH, wishOf } from './task-wish.ts'

/** Runs what is assigned to this node, and nothing else. */
export interface Executor {
  readonly worker: Worker
  /** Takes no more tasks, and stops those that run, each within its grace period. Resolves when they have ended, or at `wipe`. */
  readonly stop: () => Promise<void>
  /** Kills every task, takes every file back and wipes every secret, at once and also during a grace period. */
  readonly wipe: () => Promise<{ readonly held: number; readonly files: number }>
  /** Resolves when the manager knows how each task has ended, or cannot be told now. */
  readonly told: () => Promise<void>
}

export interface ExecutorOptions extends Omit<LaunchOptions, 'news'> {
  readonly history: TaskHistory
  /** Asked before anything of a task is started or delivered; every task may run unless given. */
  readonly admission?: Admission
  /** Of this node, by its certificate; some secrets are for tasks in other ones. */
  readonly zone?: string | undefined
}

/** A task from the moment in which it is started. */
interface Started {
  /** Fires when the task is to stop: one that has not begun does not begin. */
  readonly stopped: AbortController
  readonly graceMs: number
  stopReason: StopReason | null
  /** Whether there may be new secrets that came before the task ran. */
  hasNews: boolean
  /** Null until the task runs. */
  launched: LaunchedTask | null
  ended: Promise<void>
}

/** A task whose turn has not come, and the number of the set that brought it. */
interface Waiting {
  readonly task: Task
  readonly setNumber: number
}

/** How long a worker that leaves waits for tasks that it has killed before it forgets the rest. */
const LONGEST_END_MS = 10_000

/** How long a worker that leaves tries to tell its manager how its tasks have ended. */
const LONGEST_REPORT_MS = 2_000

const leaving = (): Error => new Error('this node gives up its tasks')

export function createExecutor(options: ExecutorOptions): Executor {
  const { mount, history, announce, clock } = options
  const { now } = clock
  const hold = createHold<HeldTask>()
  const board = createStatusBoard()
  const files = createFileReturn(mount, announce, clock)
  const fileWatch = createFileWatch(mount, announce, clock)
  const check = createAssignmentCheck(clock)
  const outputs = createOutputStore(now)
  const news = createSecretNews(now)
  const waiting = new Map<string, Waiting>()
  const started = new Map<string, Started>()
  const stopping = new AbortController()
  const killing = new AbortController()
  // What a worker before this one could not wipe.
  let starting = files.takeBackAll()

  const post = (taskId: string, state: TaskState, facts: Partial<TaskEnd> & { readonly pid?: number } = {}): void => {
    const { exitCode = null, error = '', pid = 0, message = state } = facts
    // The history of an earlier release may hold a larger code.
    board.post({ taskId, state, at: now(), message, error, exitCode: fitsProtocol(exitCode) ? exitCode : null, pid })
  }

  const takeBack = async (taskId: string): Promise<void> => {
    fileWatch.remove(taskId)
    await files.takeBack(taskId, () => {
      news.wiped(taskId)
    })
    hold.release(taskId)
  }

  /** The receipts of an earlier worker may not have reached the manager, or may never have been made. */
  const takeBackFormer = (taskId: string): void => {
    void files.takeBack(taskId, () => {
      news.wipedAll(taskId)
    })
  }
  // Some of them may have been removed meanwhile, and are not assigned any more.
  for (const taskId of history.interrupted ?? []) takeBackFormer(taskId)

  const launch = async ({ task, setNumber }: Waiting, signal: AbortSignal): Promise<LaunchedTask> => {
    const { id } = task
    // Files of its last run, and with them any later attempt to wipe these.
    await files.takeBack(id)
    await options.admission?.(task)
    checkSecretReach(task, options.zone)
    return await launchTask(
      task,
      { ...options, news },
      {
        reader: hold.reader(id),
        versions: () => hold.versions(id),
        openOutput: () => outputs.open(id),
        delivered: (place) => {
          fileWatch.add(id, place)
        },
        begin: async () => {
          await check.confirmed(setNumber, signal)
          signal.throwIfAborted()
          await history.begin(id).catch((error: unknown) => {
            throw describeSystemError(error, options.dataDirectory)
          })
          // Only a disk that has stalled makes this ask again.
          await check.confirmed(setNumber, signal)
          signal.throwIfAborted()
          post(id, 'starting')
        },
        signal,
      },
    )
  }

  /** An end is stored before it is reported, so that no manager hears of an end which this node may forget. */
  const store = async (taskId: string, end: TaskEnd): Promise<void> => {
    await history.end(taskId, end).catch((error: unknown) => {
      announce({
        event: 'task-history-failed',
        taskId,
        ...publicFace(describeSystemError(error, options.dataDirectory)),
      })
    })
  }
  const report = (taskId: string, end: TaskEnd): void => {
    post(taskId, end.state, stopping.signal.aborted && end.error !== '' ? { ...end, message: WORKER_STOPS } : end)
  }

  const reject = async (taskId: string, error: unknown, { stopReason }: Started): Promise<void> => {
    await takeBack(taskId)
    // The task has not begun: it is no longer wanted, or the next worker of this node will run it.
    if (stopReason !== null && history.endOf(taskId) === null) {
      if (stopReason === 'unwanted') post(taskId, 'shutdown')
      return
    }
    const { code, message } = publicFace(error)
    const end: TaskEnd =
      stopReason === null
        ? { state: 'rejected', exitCode: null, error: `${code}: ${message}` }
        : { state: stopReason === 'worker' ? 'failed' : 'shutdown', exitCode: null, error: 'stopped before it began' }
    await store(taskId, end)
    report(taskId, end)
    if (stopReason === null) announce({ event: 'task-rejected', taskId, code, message })
  }

  const finish = async (taskId: string, { exited, printer }: LaunchedTask, run: Started): Promise<void> => {
    const exit = await exited
    const end = taskEndOf({ ...exit, message: printer.mask(exit.message) }, run.stopReason)
    await Promise.all([store(taskId, end), takeBack(taskId).then(printer.end)])
    report(taskId, end)
    announce({ event: 'task-ended', taskId, exitCode: exit.code, signal: exit.signal })
  }

  /** Settles when the task runs, or will not. */
  const start = async (turn: Waiting): Promise<void> => {
    const { id, container } = turn.task
    const run: Started = {
      ...{ stopped: new AbortController(), graceMs: container.stopGraceMs, stopReason: null },
      ...{ hasNews: false, launched: null, ended: Promise.resolve() },
    }
    const { signal } = run.stopped
    const launching = launch(turn, signal)
    run.ended = launching
      .then(
        async (launched) => {
          const { running, exited } = launched
          const stop = (): void => {
            // The manager gives this node no more tasks, and those who wait for this one allow for its grace period.
            if (run.stopReason === 'worker') post(id, 'running', { pid: running.pid, message: WORKER_STOPS })
            stopGracefully({ ...running, exited }, killing.signal.aborted ? 0 : run.graceMs, clock)
          }
          run.launched = launched
          if (run.hasNews) launched.renew()
          post(id, 'running', { pid: running.pid })
          if (signal.aborted) stop()
          else signal.addEventListener('abort', stop)
          const finishing = finish(id, launched, run)
          await exited.finally(() => {
            signal.removeEventListener('abort', stop)
          })
          await finishing
        },
        async (error: unknown) => {
          await reject(id, error, run)
        },
      )
      .finally(() => started.delete(id))
    started.set(id, run)
    await launching.catch(async () => {
      await run.ended
    })
  }

  const stop = (run: Started, reason: StopReason): void => {
    run.stopReason ??= reason
    run.stopped.abort(leaving())
  }

  /** One after the other, and whatever else happens has its turn between two of them: ends, signals, the manager. */
  const startWaiting = async (): Promise<void> => {
    for (const [taskId, turn] of waiting) {
      waiting.delete(taskId)
      await start(turn)
      await nextTurn()
    }
  }

  const remove = (taskId: string): void => {
    waiting.delete(taskId)
    board.forget(taskId)
    const run = started.get(taskId)
    if (run === undefined) return
    stop(run, 'unwanted')
    void run.ended.then(() => {
      board.forget(taskId)
    })
  }

  const take = (task: Task, setNumber: number): void => {
    const wish = wishOf(task)
    const run = started.get(task.id)
    if (run !== undefined) {
      if (wish === 'end') stop(run, 'unwanted')
      return
    }
    // The manager knows more of it than this node: the node was set back to an earlier state of its disk.
    const past = history.endOf(task.id) ?? (FRESH.has(task.state) ? null : UNKNOWN_END)
    if (past === null && wish === 'run') {
      waiting.set(task.id, { task, setNumber })
      return
    }
    waiting.delete(task.id)
    if (past === null && wish === 'wait') {
      post(task.id, 'ready')
      return
    }
    hold.release(task.id)
    if (past !== null && task.container.secrets.length > 0) takeBackFormer(task.id)
    if (past === null) post(task.id, 'shutdown')
    else post(task.id, past.state, past)
  }

  /** Says what the manager has sent against its own order. The node goes on with what it had. */
  const refuse = ({ resultsIn }: AssignmentSet, older: readonly RefusedValue[]): void => {
    for (const { secretId, valueVersion } of older) {
      announce({ event: 'secret-refused', secretId, valueVersion, reason: 'older' })
      for (const { id, secretIds } of hold.tasks())
        if (secretIds.includes(secretId)) news.refused(id, secretId, valueVersion, 'a newer version is held')
    }
    // The task may come with the next part.
    if (isPart(resultsIn)) return
    for (const secretId of hold.dropUnneeded()) announce({ event: 'secret-refused', secretId, reason: 'not-granted' })
  }

  const apply = (set: AssignmentSet, setNumber: number): void => {
    const held = toHold(set)
    const change = (() => {
      try {
        return hold.apply(held)
      } finally {
        wipeSet(held)
      }
    })()
    for (const taskId of change.removed) remove(taskId)
    for (const { task } of change.updated) take(task, setNumber)
    for (const { id } of change.renewed ?? []) {
      const run = started.get(id)
      if (run === undefined) continue
      run.hasNews = true
      run.launched?.renew()
    }
    refuse(set, change.refused ?? [])
    announce({ event: 'assigned', kind: set.kind, secrets: hold.size(), tasks: hold.tasks().length })
  }

  const stopAll = async (): Promise<void> => {
    stopping.abort(leaving())
    waiting.clear()
    for (const run of started.values()) stop(run, 'worker')
    await Promise.all([starting, ...[...started.values()].map(({ ended }) => ended)])
  }
  const wipe = async (): Promise<{ readonly held: number; readonly files: number }> => {
    killing.abort()
    const ended = stopAll()
    for (const { launched } of started.values()) launched?.running.signal('SIGKILL')
    await fileWatch.close()
    await files.takeBackAll()
    hold.clear()
    await Promise.race([ended, pause(LONGEST_END_MS, undefined, { ref: false })])
    return { held: hold.size(), files: await files.leave() }
  }
  let wiping: ReturnType<typeof wipe> | null = null

  return {
    worker: {
      applyAssignments: async (set, { signal, confirm }) => {
        // Whoever leaves takes nothing more: the next worker of this node begins with a complete set.
        if (stopping.signal.aborted) await sleepUntilWoken(new Set(), signal)
        await Promise.resolve()
        stopping.signal.throwIfAborted()
        apply(set, check.received(confirm))
        starting = starting.then(startWaiting)
      },
      taskStatuses: board.updates,
      taskOutput: outputs.read,
      secretReports: news.queue,
    },
    stop: async () => {
      const longestMs = [...started.values()].reduce((most, { graceMs }) => Math.max(most, graceMs), 0)
      // A process that survives SIGKILL must not keep the worker.
      using limit = deadlineOf(killing.signal, Math.min(longestMs, MAX_STOP_GRACE_MS) + LONGEST_END_MS, clock)
      // The timers of an injected clock may not keep the process alive.
      const alive = setInterval(() => undefined, MAX_STOP_GRACE_MS)
      await Promise.race([stopAll(), sleepUntilWoken(new Set(), limit.signal)]).finally(() => {
        clearInterval(alive)
      })
    },
    wipe: async () => await (wiping ??= wipe()),
    told: async () => {
      await board.told({ signal: AbortSignal.timeout(LONGEST_REPORT_MS) })
    },
  }
}
