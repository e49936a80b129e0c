import { linkSignals } from '../abortable.ts'

/**
 * Runs jobs concurrently until the first one resolves or rejects. It then aborts the others and waits for them.
 *
 * @throws the error of the first job, if that job rejected.
 */
export async function raceJobs(
  signal: AbortSignal,
  jobs: readonly ((signal: AbortSignal) => Promise<void>)[],
): Promise<void> {
  using scope = linkSignals(signal)
  // Each job gets its own signal. One shared signal would exceed the ten listeners at which Node warns of a leak.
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
