import { linkSignals } from '../abortable.ts'

/**
 * Runs jobs concurrently until one job resolves or rejects. The other jobs are then aborted and awaited.
 *
 * @throws the error of the job that settled first, if that job rejected.
 */
export async function raceJobs(
  signal: AbortSignal,
  jobs: readonly ((signal: AbortSignal) => Promise<void>)[],
): Promise<void> {
  using scope = linkSignals(signal)
  // Each job gets its own signal. One shared signal could have more than ten listeners, and Node.js would then warn of
  // a leak.
  const running = jobs.map(async (job) => {
    await job(linkSignals(scope.signal).signal)
  })
  try {
    await Promise.race(running)
  } finally {
    scope.abort(new DOMException('another part of the session ended', 'AbortError'))
    await Promise.allSettled(running)
  }
}
