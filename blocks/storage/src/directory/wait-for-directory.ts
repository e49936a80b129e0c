import { errorCodeOf } from '@leastwise/base/errors/coded-errors.ts'
import { systemClock } from '@leastwise/base/node/clock.ts'
import type { Clock } from '@leastwise/base/ports.ts'

const RETRY_PAUSE_MS = 100

/** Options of {@link retryUntilDirectoryFree}: how long to wait while another process has the directory open. */
export interface DirectoryWaitOptions {
  readonly waitForDirectoryMs?: number | undefined
  readonly signal?: AbortSignal | undefined
  readonly clock?: Clock | undefined
}

/**
 * Calls `take` repeatedly until no other process holds the directory. After the timeout, the last error of `take` is
 * thrown.
 */
export async function retryUntilDirectoryFree<Taken>(
  { waitForDirectoryMs = 0, signal = new AbortController().signal, clock = systemClock }: DirectoryWaitOptions,
  take: () => Promise<Taken> | Taken,
): Promise<Taken> {
  const until = clock.now() + waitForDirectoryMs
  for (;;) {
    try {
      return await take()
    } catch (error) {
      const code = errorCodeOf(error)
      // Both codes say that the directory is held. `LOG_BUSY` is the code of a log.
      if ((code !== 'ALREADY_RUNNING' && code !== 'LOG_BUSY') || waitForDirectoryMs === 0 || clock.now() >= until)
        throw error
    }
    await clock.sleep(RETRY_PAUSE_MS, { signal })
  }
}
