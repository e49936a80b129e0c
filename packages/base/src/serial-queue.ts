import { isStoreSilent } from './silent-store.ts'

/** Runs a job after all earlier jobs have ended, and returns its result. A failed job does not stop later ones. */
export type SerialQueue = <Result>(job: () => Result | Promise<Result>) => Promise<Result>

/** Creates an empty {@link SerialQueue}. */
export function createSerialQueue(): SerialQueue {
  let last: Promise<unknown> = Promise.resolve()
  return async (job) => {
    const result = last.then(job)
    last = result.catch(() => undefined)
    return await result
  }
}

/** Lets calls at the same time share one read. They never share a read that has begun, which may miss a change. */
export function shareReads<Result>(read: () => Promise<Result>): () => Promise<Result> {
  const inTurn = createSerialQueue()
  let waiting: Promise<Result> | null = null
  let silence: Error | null = null
  const readAfter = async (knownSilence: Error | null): Promise<Result> =>
    await inTurn(async () => {
      waiting = null
      if (silence !== null && silence !== knownSilence) throw silence
      return await read().catch((error: unknown) => {
        if (isStoreSilent(error)) silence = error
        throw error
      })
    })
  return async () => await (waiting ??= readAfter(silence))
}
