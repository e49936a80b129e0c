import type { Clock } from '@leastwise/identity'
import type { Worker } from '@leastwise/swarm'
import { createDeadline } from '../../system/deadline.ts'
import { sleepUntilWoken } from '../../system/sleepers.ts'

type ConfirmAssignments = Parameters<Worker['applyAssignments']>[1]['confirm']

/** How long the manager's confirmation of an assignment set is valid, measured from the time of the request. */
const CONFIRMATION_VALID_MS = 1_000
const RETRY_PAUSE_MS = 1_000

/**
 * Prevents a worker from starting a task from an outdated assignment. An assignment set can wait in a socket for
 * minutes while the worker is suspended or the network is down. The task may have been removed meanwhile.
 */
export interface StaleAssignmentGuard {
  /** Records a new set of assignments, and returns its number. */
  readonly received: (confirm: ConfirmAssignments) => number
  /** Resolves when the manager has just confirmed this set or a later one. One confirmation can cover many tasks. */
  readonly confirmed: (setNumber: number, signal: AbortSignal) => Promise<void>
}

export function createStaleAssignmentGuard(clock: Clock): StaleAssignmentGuard {
  const sleepers = new Set<() => void>()
  let newest: { readonly number: number; readonly confirm: ConfirmAssignments } = { number: 0, confirm: undefined }
  let last = { number: 0, askedAt: 0 }

  const ask = async (signal: AbortSignal): Promise<void> => {
    const { number, confirm } = newest
    const askedAt = clock.now()
    try {
      await confirm?.({ signal })
      last = { number, askedAt }
    } catch {
      // Waits for a retry, or for the new assignment set that a new session brings.
      using retry = createDeadline(signal, RETRY_PAUSE_MS, clock)
      if (newest.number === number) await sleepUntilWoken(sleepers, retry.signal)
    }
  }
  return {
    received: (confirm) => {
      newest = { number: newest.number + 1, confirm }
      for (const wake of [...sleepers]) wake()
      return newest.number
    },
    confirmed: async (setNumber, signal) => {
      // If a confirmation has already expired when it arrives, the validity period is doubled for the next request. So
      // a slow manager delays a task, but cannot block the task forever.
      for (
        let validMs = CONFIRMATION_VALID_MS;
        last.number < setNumber || Math.abs(clock.now() - last.askedAt) > validMs;
      ) {
        signal.throwIfAborted()
        const before = last
        await ask(signal)
        if (last !== before && before.number >= setNumber) validMs *= 2
      }
    },
  }
}
