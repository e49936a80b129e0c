/** Admits jobs until it is closed. It protects a resource that no job may use after its release. */
export interface Gate {
  /** Returns a function that runs `job`, or rejects if the gate is closed. */
  readonly guard: <Arguments extends unknown[], Result>(
    job: (...given: Arguments) => Promise<Result>,
  ) => (...given: Arguments) => Promise<Result>
  readonly isOpen: () => boolean
  /** Refuses further jobs, and resolves when the running jobs have ended. */
  readonly close: () => Promise<void>
}

/** Creates an open {@link Gate}. `refusal` makes the error for a job that comes too late. */
export function createGate(refusal: () => Error): Gate {
  const running = new Set<Promise<unknown>>()
  let isOpen = true
  return {
    guard:
      (job) =>
      async (...given) => {
        if (!isOpen) throw refusal()
        const result = job(...given)
        running.add(result)
        try {
          return await result
        } finally {
          running.delete(result)
        }
      },
    isOpen: () => isOpen,
    close: async () => {
      isOpen = false
      await Promise.allSettled(running)
    },
  }
}
