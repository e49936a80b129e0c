import { isDeepStrictEqual } from 'node:util'
import type { Clock } from '@leastwise/base'
import { type AnnounceNodeEvent, stopGracefully } from '@leastwise/contract'
import type { IsolationLevel } from '@leastwise/worker/isolation/isolation-capabilities.ts'
import type { RunningTask } from '@leastwise/worker/processes/start-task.ts'
import type { SecretReporter } from '../secrets/receipts/secret-reports.ts'
import { createSecretUseTracker, type SecretUseTracker } from '../secrets/receipts/secret-uptake.ts'
import { createSecretUpdater } from '../secrets/tasks/secret-updates.ts'
import type { TaskSecrets, VersionsBySecretId } from '../secrets/tasks/task-secrets.ts'

/** Keeps the secrets of a running task up to date, and reports to the manager which versions the task uses. */
export interface TrackedTask extends Pick<SecretUseTracker, 'read' | 'watch'> {
  /** Records that a program of the task was started with secret files of these versions, or of newer versions. */
  readonly started: (
    program: Pick<RunningTask, 'exited' | 'reload' | 'signal'>,
    facts: { readonly level: IsolationLevel; readonly versions: VersionsBySecretId },
  ) => void
  /** Delivers new secret values to the task. Call this function when the task's secrets may have changed. */
  readonly renew: () => void
  /**
   * Stops the programs that would not see the secret files after the files are restored. Returns whether there were
   * such programs.
   */
  readonly stopProgramsWithoutFiles: () => boolean
  readonly end: () => void
}

/** One reason for all tasks, because a new error costs a stack trace. No caller sees it. */
const TASK_ENDED_REASON = new Error('the task has ended')

interface TrackTaskOptions {
  readonly taskId: string
  readonly secrets: TaskSecrets
  /** The signal that notifies programs of new values; null for none. */
  readonly signal: NodeJS.Signals | null
  readonly graceMs: number
  /** Called when the task has new secret values. */
  readonly renewed: () => void
  readonly reporter: SecretReporter
  readonly announce: AnnounceNodeEvent
  readonly clock: Clock
}

/**
 * Starts to track a task. Call this function when the task has started. The task's initial secret values are reported
 * as in use.
 */
export function trackTask(options: TrackTaskOptions): TrackedTask {
  const { taskId, secrets, signal, graceMs, reporter, clock } = options
  const over = new AbortController()
  /**
   * The programs that run in a mount namespace. Their mount refers to the original secrets directory, so these programs
   * cannot see a recreated directory.
   */
  const mounted = new Set<Pick<RunningTask, 'exited' | 'signal'>>()
  reporter.held(taskId, secrets.versions())
  reporter.taken(taskId, secrets.versions())
  const taken = (versions: VersionsBySecretId): void => {
    if (!over.signal.aborted) reporter.taken(taskId, versions)
  }
  const uptake = createSecretUseTracker({ secrets, signal, taken })
  const { renew, tell } = createSecretUpdater({ ...options, uptake, over: over.signal })
  return {
    read: uptake.read,
    watch: uptake.watch,
    started: (program, { level, versions }) => {
      uptake.started(program, versions)
      if (!isDeepStrictEqual(versions, secrets.versions())) tell()
      if (level !== 'namespace' || versions.size === 0) return
      mounted.add(program)
      void program.exited.then(() => mounted.delete(program))
    },
    renew,
    stopProgramsWithoutFiles: () => {
      const programs = [...mounted]
      mounted.clear()
      for (const program of programs) stopGracefully(program, graceMs, clock)
      return programs.length > 0
    },
    end: () => {
      over.abort(TASK_ENDED_REASON)
    },
  }
}
