import { createNotifier, raceJobs } from '@leastwise/base'
import type { Clock } from '../ports.ts'

/** The pauses between an agent's attempts to reach a manager. */
export interface RetryPauses {
  readonly sleep: (ms: number, signal: AbortSignal) => Promise<void>
  /** Ends the current pauses early. */
  readonly end: () => void
}

export function createRetryPauses(clock: Clock): RetryPauses {
  const ended = createNotifier()
  return {
    sleep: async (ms, signal) => {
      await raceJobs(signal, [async (waiting) => await clock.sleep(ms, { signal: waiting }), ended.wait])
      signal.throwIfAborted()
    },
    end: ended.notify,
  }
}
