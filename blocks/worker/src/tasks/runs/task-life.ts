// One run of a task on a worker: it calls the application's `run`, and waits for the programs that `run` has started.
// However the task ends, `task-ending.ts` then kills its programs and wipes its files.
//
// A run has one of three results:
// - An exit code, if the task has ended by itself. The worker reports this outcome to the server.
// - The outcome `blocked`, if a fault of the machine has kept its programs from starting. The task stays assigned.
// - No outcome, if the task was stopped or never began. It stays assigned too, unless the server has released it. So it
//   runs again after a restart of the worker.
//
// A worker that is told to stop first drains: it starts no further task, and gives the running ones time to finish.
// So there are three abort signals:
// - `rules.draining`: the worker's drain has begun.
// - `rules.stopped`: the worker's drain is over.
// - `signal`: this one task is told to stop, or is being ended. `task-ending.ts` aborts it, through `stopping`.

import { ChildProcess } from 'node:child_process'
import { awaitUnlessAborted } from '@leastwise/base'
import { pause } from '@leastwise/base/node/pauses.ts'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import type { PlacedSecrets } from '../../placing/place-secrets.ts'
import { SUPERVISOR_LAG_MS } from '../../system/supervisor-stop.ts'
import type { TaskChanges, TaskValues } from '../files/task-changes.ts'
import { createTaskFiles, type FileRules, type TaskFiles, type WithValues } from '../files/task-files.ts'
import { createPrograms, type Programs } from '../programs/task-programs.ts'
import type { WorkerIsolation } from '../programs/worker-isolation.ts'
import type { Reporter } from '../reporter.ts'
import { createOutcomeRecord, type Outcome, type OutcomeRecord } from '../task-outcome.ts'
import type { StartingTask } from '../task-types.ts'
import { createTaskEnding, type TaskEnding } from './task-ending.ts'

/** What is the same for all tasks of a worker. */
export interface TaskRules extends FileRules {
  readonly run: (task: StartingTask) => unknown
  readonly report: Reporter['report']
  readonly isolation: WorkerIsolation
  /** The time between SIGTERM and SIGKILL, unless a program has its own. */
  readonly stopGraceMs: number
  /** Aborts when the worker begins to drain. No task begins after that. */
  readonly draining: AbortSignal
  /** Aborts when the time for the drain is over. A task that ends after that has not finished its work. */
  readonly stopped: AbortSignal
  /** Whether the worker is evicted. No task begins after that. */
  readonly isEvicted: () => boolean
}

/** What differs between the tasks of a worker. */
interface TaskParts {
  readonly taskId: string
  readonly service: string | undefined
  /** The task's files, which are written already. */
  readonly placed: PlacedSecrets
  /** It knows the content of those files. */
  readonly changes: TaskChanges
  /** Earlier runs of this task may still be stopping. `run` is called only after these promises have resolved. */
  readonly formerRunEnds: readonly Promise<unknown>[]
  /** Lends the current values of the task's secrets, whenever further files must be written. */
  readonly withValues: WithValues
  /** Is called at once if the task ends although nobody has told it to stop. */
  readonly onEnd: () => void
}

/** One run of a task, until its files are wiped. */
export interface TaskLife extends Omit<TaskEnding, 'isEnding'>, Pick<TaskFiles, 'updateEvictions'> {
  /** Writes the values for all programs of the task, and then tells the listeners of `task.onChange`. */
  readonly update: (values: TaskValues) => Promise<void>
  readonly taskId: string
  /** The signal that `run` gets. It aborts when the task is told to stop, and at its end. */
  readonly signal: AbortSignal
  /** Whether `task.directory` is empty, or a running program has lost its files. */
  readonly lacksFiles: () => boolean
  /** Returns the outcome, if the run has one. It is known once the promise {@link TaskEnding.gone} has resolved. */
  readonly outcome: () => Outcome | undefined
}

/** How far a run has come. Only a task that ends by itself reaches the last two stages. */
type Progress =
  | { readonly stage: 'not-started' }
  | { readonly stage: 'started' }
  | { readonly stage: 'deciding-outcome'; readonly decision: Promise<void> }
  | { readonly stage: 'decided'; readonly outcome: Outcome | undefined }

/** What the steps of one run share. */
interface TaskState extends TaskParts {
  readonly rules: TaskRules
  readonly signal: AbortSignal
  readonly files: TaskFiles
  readonly programs: Programs
  /** Collects the errors of `run` and the exit codes of the programs. */
  readonly outcomeRecord: OutcomeRecord
  /** Gives an error to the application, with the id of this task. */
  readonly report: (error: unknown) => void
  progress: Progress
}

/** Calls `run` after the task's earlier runs, and waits for the programs that it has started. */
async function callRun(task: TaskState): Promise<void> {
  const { rules, taskId, placed, formerRunEnds, signal, programs } = task
  const { run, draining } = rules
  if (formerRunEnds.length > 0) await awaitUnlessAborted(Promise.all(formerRunEnds), signal)
  if (draining.aborted || rules.isEvicted()) return

  task.progress = { stage: 'started' }
  const { directory, swappable } = placed
  const result = await run({
    taskId,
    service: task.service,
    directory,
    swappable,
    signal,
    start: programs.start,
    onChange: task.changes.onChange,
  })
  if (result instanceof ChildProcess) await programs.adopt(result)
  await programs.ended()
}

/** Returns the recorded outcome, unless the task has failed for a reason outside itself. */
async function decideOutcome({ rules, outcomeRecord }: TaskState): Promise<Outcome | undefined> {
  const { draining, isolation } = rules
  // A supervisor such as systemd stops a worker by a signal to each of its processes, and may reach a program first. If
  // the worker's own signal follows, the task was only interrupted, and has no outcome.
  if (outcomeRecord.suspectedCause() === 'outside-signal') {
    // This pause takes real time, also if the worker has a clock for tests.
    if (!draining.aborted) await pause(SUPERVISOR_LAG_MS)
    if (draining.aborted) return undefined
  }
  // If this machine cannot isolate any program, the task is `blocked`, and stays assigned.
  const hasIsolationFailed = outcomeRecord.suspectedCause() === 'failed-isolation'
  const isMachineAtFault = hasIsolationFailed && (await isolation.isBroken())
  return isMachineAtFault ? 'blocked' : outcomeRecord.read()
}

/** Decides the outcome when the last program has ended. This happens in the background, so it never delays the wipe. */
function beginDecision(task: TaskState): void {
  const decision = task.programs.ended().then(async () => {
    const outcome = await decideOutcome(task)
    task.progress = { stage: 'decided', outcome }
  })
  task.progress = { stage: 'deciding-outcome', decision }
}

/** Runs the task, and then ends it. */
async function runToEnd(task: TaskState, ending: TaskEnding): Promise<void> {
  const { rules, signal, programs, outcomeRecord, report, onEnd } = task
  try {
    await callRun(task)
  } catch (error) {
    outcomeRecord.runFailed(error)
    // A `run` may reject because it was told to stop. Its programs still get their whole grace period.
    if (signal.aborted) await programs.ended()
    else report(error)
  }
  const wasToldToStop = signal.aborted
  const hasOutlastedDrain = rules.stopped.aborted
  const hasEndedByItself = task.progress.stage === 'started' && !wasToldToStop && !hasOutlastedDrain
  if (hasEndedByItself) beginDecision(task)
  // The worker must also learn of the end of a task that never started, or that has outlasted the drain.
  if (!wasToldToStop) onEnd()
  if (!ending.isEnding()) await ending.end()
}

const lostFilesError = (taskId: string): Error =>
  new SecretsError(
    'MOUNT_FAILED',
    `the files of a running program of the task ${taskId} were removed, as systemd does at a logout; restart the task if it needs them, and run the worker as a system user or set RemoveIPC=no in logind.conf`,
  )

/** Creates `update`, which also notices that a running program has lost its files. It reports each such loss once. */
function createUpdates(task: TaskState): Pick<TaskLife, 'lacksFiles' | 'update'> {
  const { rules, taskId, files, programs, changes, signal } = task
  let hasLostFiles = false
  const announce = (values: TaskValues): void => {
    if (!files.isEmptied() && !signal.aborted) changes.announce(values, task.report)
  }
  return {
    lacksFiles: () => hasLostFiles || files.isEmptied(),
    update: async (values) => {
      await files.update(values, announce)
      const wasReported = hasLostFiles
      hasLostFiles = programs.haveLostFiles()
      // `rules.report` is called without the task's id. An application may take an error with an id as a reason to run
      // that task again. But this program may have read its files long ago, and then works well without them.
      if (hasLostFiles && !wasReported) rules.report(lostFilesError(taskId))
    },
  }
}

function createTaskState(rules: TaskRules, parts: TaskParts, signal: AbortSignal): TaskState {
  const { taskId, placed, withValues } = parts
  const report = (error: unknown): void => rules.report(error, taskId)
  const files = createTaskFiles({ ...rules, placed, withValues, signal, report })
  const outcomeRecord = createOutcomeRecord()
  const { isolation, stopGraceMs } = rules
  const programs = createPrograms({ isolation, stopGraceMs, files, outcome: outcomeRecord, signal, report })
  return { ...parts, rules, signal, files, programs, outcomeRecord, report, progress: { stage: 'not-started' } }
}

/** Begins a run. Unless it must wait for earlier runs, `run` is called before this function returns. */
export function beginTask(rules: TaskRules, parts: TaskParts): TaskLife {
  const stopping = new AbortController()
  const task = createTaskState(rules, parts, stopping.signal)
  const { taskId, signal, files, programs, report } = task
  const ending = createTaskEnding({
    files,
    programs,
    stopping,
    clock: rules.clock,
    report,
    pendingDecision: () => (task.progress.stage === 'deciding-outcome' ? task.progress.decision : undefined),
  })
  runToEnd(task, ending).catch(report)
  return {
    taskId,
    signal,
    ...ending,
    ...createUpdates(task),
    updateEvictions: files.updateEvictions,
    outcome: () => (task.progress.stage === 'decided' ? task.progress.outcome : undefined),
  }
}
