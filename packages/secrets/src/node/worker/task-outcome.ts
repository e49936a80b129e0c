/**
 * How a task has ended. It is 0 if `run` and all programs have succeeded. Otherwise it is the exit code of the first
 * failure, or null if that has none. A task is `blocked` if a fault of the machine has kept it from starting.
 */
export type Outcome = number | null | 'blocked'

/** Derives the outcome of one task from what happens in it. */
export interface OutcomeRecord {
  readonly probeFailed: (error: unknown) => void
  readonly startFailed: (error: unknown) => void
  readonly started: () => void
  readonly exited: (code: number | null, program?: object) => void
  /** A started process has failed before it became the program. So its exit code is that of a wrapper. */
  readonly setupFailed: (program: object) => void
  /** A program has died of a stop signal that did not come from this process. Call it before `exited`. */
  readonly interrupted: () => void
  /** `run` has returned a process of its own. It replaces a program that the machine could not isolate. */
  readonly adopted: () => void
  readonly runFailed: (error: unknown) => void
  readonly read: () => Outcome
  /** The reason why the failure may not be the task's own. */
  readonly doubt: () => 'interrupted' | 'unstarted' | undefined
}

/** Returns an error and all its causes. They may form a cycle. */
function chainOf(error: unknown): readonly unknown[] {
  const chain = new Set([error])
  for (const link of chain) chain.add((Object(link) as Partial<Error>).cause)
  return [...chain]
}

export function createOutcomeRecord(): OutcomeRecord {
  // The error itself decides, because a wrong request has the code `ISOLATION_UNAVAILABLE` too.
  const probeErrors = new Set<unknown>()
  let starts = 0
  let failedSetups = 0
  let hasAdopted = false
  let isInterrupted = false
  let firstFailed: object | undefined
  let outcome: Outcome = 0
  const exited = (code: number | null, program?: object): void => {
    if (outcome === 0) {
      outcome = code
      firstFailed = program
    }
  }
  return {
    exited,
    probeFailed: (error) => void probeErrors.add(error),
    startFailed: (error) => {
      if (!probeErrors.has(error)) exited(null)
    },
    started: () => void (starts += 1),
    setupFailed: (program) => {
      failedSetups += 1
      if (program === firstFailed) outcome = null
    },
    interrupted: () => void (isInterrupted ||= outcome === 0),
    doubt: () => {
      if (isInterrupted) return 'interrupted'
      return starts > 0 && failedSetups === starts && !hasAdopted ? 'unstarted' : undefined
    },
    adopted: () => void (hasAdopted = true),
    runFailed: (error) => {
      if (starts === 0 && chainOf(error).some((link) => probeErrors.has(link))) outcome = 'blocked'
      else exited(null)
    },
    read: () => (outcome === 0 && probeErrors.size > 0 && !hasAdopted ? null : outcome),
  }
}
