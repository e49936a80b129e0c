// Ends one run of a task, in up to two steps:
//
// 1. `stop` aborts the task's signal, so its programs get SIGTERM. The task then has a grace period to finish.
// 2. `end` kills the programs with SIGKILL, and wipes the files. It also works without an earlier `stop`.

import type { Clock } from '@leastwise/base'
import type { TaskFiles } from '../files/task-files.ts'
import type { Programs } from '../programs/task-programs.ts'

/** The calls that end a task, and the promises that show how far the end has come. */
export interface TaskEnding {
  /** Begins the grace period, and does not wait for it. If no time is left, it calls `end`, and reports a failure. */
  readonly stop: () => Promise<void>
  /** Kills the programs, and wipes the files. It rejects if the wipe fails, and a further call tries again. */
  readonly end: () => Promise<void>
  /** Whether `end` was called. */
  readonly isEnding: () => boolean
  /** Resolves after `end`, when no program is left and the outcome is known. A failed wipe does not prevent that. */
  readonly gone: Promise<void>
  /** Resolves after `gone`, when no file is left either. */
  readonly cleared: Promise<void>
}

interface EndingParts {
  readonly files: TaskFiles
  readonly programs: Programs
  /** Controls the task's signal. */
  readonly stopping: AbortController
  readonly clock: Clock
  readonly report: (error: unknown) => void
  /** Returns the decision on the task's outcome, while that decision is under way. */
  readonly pendingDecision: () => Promise<void> | undefined
}

/** A point that the end of a task reaches once. */
interface Milestone {
  readonly reached: Promise<void>
  readonly markReached: () => void
}

function createMilestone(): Milestone {
  const { promise: reached, resolve: markReached } = Promise.withResolvers<void>()
  return { reached, markReached }
}

export function createTaskEnding(parts: EndingParts): TaskEnding {
  const { files, programs, stopping, clock, report } = parts
  /** Aborts at the first call of `end`. */
  const ending = new AbortController()
  const isEnding = (): boolean => ending.signal.aborted
  const gone = createMilestone()
  const cleared = createMilestone()

  const end = async (): Promise<void> => {
    const isFirstCall = !isEnding()
    stopping.abort()
    ending.abort()
    // SIGKILL comes first, so no program reads a file that is being overwritten.
    const wiped = Promise.all([programs.kill(), files.close()])
    const allSettled = Promise.allSettled([wiped, programs.ended(), parts.pendingDecision()])
    if (isFirstCall) void allSettled.then(gone.markReached)

    await wiped
    void gone.reached.then(cleared.markReached)
  }

  const beginGracePeriod = (graceMs: number): void => {
    stopping.abort()
    const gracePeriod = clock.sleep(graceMs, ending)
    // The sleep rejects if `end` is called earlier. Nothing is left to do then.
    gracePeriod.then(end, () => undefined).catch(report)
  }

  const stop = async (): Promise<void> => {
    // A grace period keeps its length, also if the program that has asked for it ends.
    const isInGracePeriod = stopping.signal.aborted && !isEnding()
    if (isInGracePeriod) return
    const graceMs = isEnding() ? 0 : programs.stopGraceMs()
    if (graceMs === 0) await end().catch(report)
    else beginGracePeriod(graceMs)
  }

  return { stop, end, isEnding, gone: gone.reached, cleared: cleared.reached }
}
