// Derives the exit code that a worker reports for a task. The first failure counts, whether of `run` or of a program.

/**
 * How a task has ended. It is 0 if `run` and all programs have succeeded. Otherwise it is the exit code of the first
 * failure, or null if that has none. A task is `blocked` if a fault of the machine has kept it from starting.
 */
export type Outcome = number | null | 'blocked'

/** Derives the outcome of one task from what happens in it. */
export interface OutcomeRecord {
  /** The probe, which is the test of this machine's isolation, has failed. */
  readonly probeFailed: (error: unknown) => void
  readonly startFailed: (error: unknown) => void
  readonly started: () => void
  /** `program` only identifies the process, so that `setupFailed` can withdraw its exit code. */
  readonly exited: (code: number | null, program?: object) => void
  /** A started process has failed before it became the program. So its exit code is that of a wrapper. */
  readonly setupFailed: (program: object) => void
  /** A program has died of a stop signal that did not come from this process. Call it before `exited`. */
  readonly interrupted: () => void
  /** `run` has returned a process of its own. A failed probe alone then no longer makes the task fail. */
  readonly adopted: () => void
  readonly runFailed: (error: unknown) => void
  readonly read: () => Outcome
  /**
   * Why the failure may not be the task's own: a stop signal from outside, or a failed setup of each program.
   * The caller then checks whether the worker is stopping, or the machine is broken.
   */
  readonly suspectedCause: () => 'outside-signal' | 'failed-isolation' | undefined
}

/** Returns an error and all its causes. They may form a cycle. */
function chainOf(error: unknown): readonly unknown[] {
  const chain = new Set([error])
  // The loop also visits the causes that it adds.
  for (const link of chain) chain.add((Object(link) as Partial<Error>).cause)
  return [...chain]
}

export function createOutcomeRecord(): OutcomeRecord {
  // The errors of the probe are recognized as objects and not by their code, because a wrong request has the code
  // `ISOLATION_UNAVAILABLE` too.
  const probeErrors = new Set<unknown>()
  let startCount = 0
  let failedSetupCount = 0
  let hasAdopted = false
  let isInterrupted = false
  let firstFailedProgram: object | undefined
  /** It stays 0 until the first failure. */
  let outcome: Outcome = 0
  const exited = (code: number | null, program?: object): void => {
    if (outcome === 0) {
      outcome = code
      firstFailedProgram = program
    }
  }
  return {
    exited,
    probeFailed: (error) => void probeErrors.add(error),
    startFailed: (error) => {
      if (!probeErrors.has(error)) exited(null)
    },
    started: () => {
      startCount += 1
    },
    setupFailed: (program) => {
      failedSetupCount += 1
      if (program === firstFailedProgram) outcome = null
    },
    interrupted: () => {
      // After an earlier failure, the task has failed in any case.
      if (outcome === 0) isInterrupted = true
    },
    suspectedCause: () => {
      if (isInterrupted) return 'outside-signal'
      const hasEachSetupFailed = startCount > 0 && failedSetupCount === startCount
      return hasEachSetupFailed && !hasAdopted ? 'failed-isolation' : undefined
    },
    adopted: () => {
      hasAdopted = true
    },
    runFailed: (error) => {
      const isBlockedByMachine = startCount === 0 && chainOf(error).some((link) => probeErrors.has(link))
      if (isBlockedByMachine) outcome = 'blocked'
      else exited(null)
    },
    read: () => {
      // A `run` that only catches the error of `start` has not done its work.
      const hasSkippedProgram = probeErrors.size > 0 && !hasAdopted
      return outcome === 0 && hasSkippedProgram ? null : outcome
    },
  }
}
