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
  readonly exited: (code: number | null) => void
  /** `run` has returned a process of its own. It replaces a program that the machine could not isolate. */
  readonly adopted: () => void
  readonly runFailed: (error: unknown) => void
  readonly read: () => Outcome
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
  let [hasStarted, hasAdopted] = [false, false]
  let outcome: Outcome = 0
  const exited = (code: number | null): void => {
    if (outcome === 0) outcome = code
  }
  return {
    exited,
    probeFailed: (error) => void probeErrors.add(error),
    startFailed: (error) => {
      if (!probeErrors.has(error)) exited(null)
    },
    started: () => void (hasStarted = true),
    adopted: () => void (hasAdopted = true),
    runFailed: (error) => {
      if (!hasStarted && chainOf(error).some((link) => probeErrors.has(link))) outcome = 'blocked'
      else exited(null)
    },
    read: () => (outcome === 0 && probeErrors.size > 0 && !hasAdopted ? null : outcome),
  }
}
