/** Runs a job after all earlier jobs have ended, and returns its result. A failed job does not stop later ones. */
export type SerialQueue = <Result>(job: () => Result | Promise<Result>) => Promise<Result>

/** Creates an empty {@link SerialQueue}. */
export function createSerialQueue(): SerialQueue {
  let last: Promise<unknown> = Promise.resolve()
  return async (job) => {
    const earlier = last
    const { promise: ended, resolve: end } = Promise.withResolvers<void>()
    last = ended
    await earlier
    try {
      // Only the caller waits for the job. With a second handler, V8 would leave the caller out of a stack trace.
      return await job()
    } finally {
      end()
    }
  }
}
