// Connects the parts of a worker that concern its tasks: their runs, the directory of their files, their isolation, and
// the reports of their ends. At `close`, tasks get their grace period, unless the node is evicted.
//
// The variable `root` is that directory. A task is blocked if a fault of this machine has kept it from starting. It
// keeps its grant, and the polls name it to the server.

import type { Clock } from '@leastwise/base'
import type { IdentityLink } from '@leastwise/protocol/links/block-links.ts'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { unavailable } from '@leastwise/secrets/node/system-error.ts'
import { holdRootFor, type PlaceSecretsOptions, placeInRoot, usesDisk } from '../../placing/place-secrets.ts'
import type { FileRoot } from '../../placing/process-root.ts'
import { createWorkerIsolation, withoutIsolation } from '../programs/worker-isolation.ts'
import type { Reporter } from '../reporter.ts'
import type { StartingTask } from '../task-types.ts'
import { createEndReports } from './ended-tasks.ts'
import { createTaskRuns, type TaskRuns } from './task-runs.ts'

// Limit: time for a task of `receiveSecrets` to stop. Allowed: `STOP_GRACE_MS`, or `stopGraceMs`; none with `ask`.
// Beyond it: SIGKILL, and its files are wiped.
const STOP_GRACE_MS = 10_000
/** A stopping worker no longer polls. It looks this often whether its identity has learnt of an eviction. */
const EVICTION_LOOK_MS = 250
const REPORT_PAUSE_MS = 1000

interface WorkerOptions extends PlaceSecretsOptions {
  readonly run: (task: StartingTask) => unknown
  readonly stopGraceMs?: number
}

interface WorkerParts {
  /** The application's signal. It begins the drain, in which running tasks may finish, and no new one starts. */
  readonly draining: AbortSignal
  /** Aborts at the end of the drain. */
  readonly signal: AbortSignal
  readonly clock: Clock
  /** Sends a request to the server. It is absent for an application with its own transport (`ask`). */
  readonly send: IdentityLink['askSecrets']
  /** Renews the certificate of a service. It is absent with `ask` too. */
  readonly keepService: IdentityLink['keepService']
  /** The open directory for all files, until `close`. */
  readonly root: FileRoot
  /** The directory of the worker's identity. */
  readonly home: string | undefined
  readonly report: Reporter['report']
  readonly reportRequest: (error: unknown, isRepeated: boolean) => void
  readonly isEvicted: () => boolean
}

export interface WorkerTasks extends Pick<TaskRuns, 'apply' | 'cursor' | 'repair' | 'servicesStarted'> {
  /** Waits until all tasks have ended, and the server has their outcomes. The end of the drain may reject it. */
  readonly drain: () => Promise<void>
  /** Call it before each poll. It repeats the reports of finished tasks, and tells the application of blocked ones. */
  readonly repeatReports: () => void
  /** The optional fields of a poll. */
  readonly nextStatus: () => { readonly applied: boolean; readonly blocked?: readonly string[] }
  /** Whether the files are current, and no task is blocked. A further request would then tell the server nothing. */
  readonly isSettled: () => boolean
  /** Ends all tasks, with their grace unless the node is evicted. Rejects if a file could not be wiped. */
  readonly close: () => Promise<void>
}

/**
 * Opens the directory for the files of all tasks. A worker calls this before its first poll. On a machine without a
 * tmpfs, it then fails at once, and does not wait for tasks that it could never run.
 */
export async function holdWorkerRoot(options: PlaceSecretsOptions): Promise<FileRoot> {
  return await holdRootFor(options).catch((error: unknown) => {
    if (!(error instanceof SecretsError) || usesDisk(options)) throw error
    const advice = 'Without a tmpfs of Linux, let your server hand out each value with secrets.read'
    throw new SecretsError(error.code, `receiveSecrets: ${error.message}. ${advice}`, { cause: error })
  })
}

const stillBlocked = (blockedCount: number): Error =>
  unavailable(
    `${blockedCount} ${blockedCount === 1 ? 'task' : 'tasks'} could not start, and each keeps its grant; repair this machine and restart the worker, or release each on the server`,
  )

export function createWorkerTasks(options: WorkerOptions, parts: WorkerParts): WorkerTasks {
  const { draining, signal, clock, send, root, report, isEvicted } = parts
  const { run, tmpfs, owner = null, stopGraceMs = send ? STOP_GRACE_MS : 0 } = options
  // `endReports` tells the server which tasks have finished, and remembers the blocked ones. It is absent with `ask`.
  const endReports = send && createEndReports(send, clock, parts.reportRequest)
  const isolation = usesDisk(options) ? withoutIsolation(parts.home) : createWorkerIsolation(parts.home, tmpfs)
  const runs = createTaskRuns({
    report,
    isolation,
    clock,
    stopGraceMs,
    draining,
    isEvicted,
    stopped: signal,
    keepService: parts.keepService,
    run,
    place: async (values) => await placeInRoot(values, owner, root),
    onFinished: (grantId, outcome) => endReports?.add(grantId, outcome),
  })
  /** Tells all tasks to stop, and waits until each has ended or used its grace. An eviction ends the wait early. */
  const stopUnlessEvicted = async (): Promise<void> => {
    const grace = new AbortController()
    void runs.stop().then(() => grace.abort())
    while (!grace.signal.aborted && !isEvicted()) await clock.sleep(EVICTION_LOOK_MS, grace).catch(() => undefined)
  }
  return {
    apply: async (set) => {
      // The set shows which grants the server has released. Those need no further report.
      endReports?.follow(set)
      await runs.apply(set)
    },
    repair: runs.repair,
    cursor: runs.cursor,
    servicesStarted: runs.servicesStarted,
    drain: async () => {
      await runs.ended()
      // An outcome is kept only in memory. Without its report, the finished task runs again after the restart.
      while (endReports?.hasUnreported() === true && !signal.aborted && !isEvicted()) {
        await endReports.flush()
        if (endReports.hasUnreported()) await clock.sleep(REPORT_PAUSE_MS, { signal })
      }
    },
    repeatReports: () => {
      endReports?.repeat()
      const blockedCount = endReports?.countBlocked() ?? 0
      // The error names no task, because an application may retry the task of each error.
      if (blockedCount > 0) report(stillBlocked(blockedCount))
    },
    nextStatus: () => {
      const blocked = endReports?.nextBlocked() ?? []
      return { applied: runs.isApplied(), ...(blocked.length > 0 && { blocked }) }
    },
    isSettled: () => runs.isApplied() && (endReports?.countBlocked() ?? 0) === 0,
    close: async () => {
      try {
        if (!isEvicted()) await stopUnlessEvicted()
        // This ends the remaining tasks at once, and wipes their files.
        await runs.close()
      } finally {
        const lastReport = isEvicted() ? undefined : endReports?.flush()
        await Promise.all([lastReport, isolation.close(), root.release()])
      }
    },
  }
}
