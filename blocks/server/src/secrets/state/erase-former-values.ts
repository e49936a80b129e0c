// A change only appends to the stored records, so a replaced value stays in them, encrypted. This file erases such values
// by replacing all records with a snapshot.

import { asError } from '@leastwise/base'
import { waitAtMost } from '@leastwise/base/node/clock.ts'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import type { BlockState } from '@leastwise/storage/state/commits/state-types.ts'
import type { SecretsState, StoredEvent } from './secrets-state.ts'

/** Erasing writes the whole state. So it waits for further changes, and `put` does not pay for it. */
// Limit: time until a replaced value, or a removed one with `deferErasure`, leaves the storage of `openSecrets`.
// Beyond it: or at `close`.
const ERASE_DELAY_MS = 60_000
/** A store may hold back each write, as during a backup. The erasure then goes on after the start. */
const MAX_START_WAIT_MS = 1000

/** A decision throws this to cancel its rewrite. It is no failure. */
const ALREADY_ERASED = new Error('a later snapshot lacks these values')

/**
 * Writes the state again some time after a value was replaced or removed, also by a process that has ended since.
 *
 * @returns A function that erases at once, for the last time. It never rejects.
 */
export async function eraseFormerValues(
  stored: BlockState<SecretsState, StoredEvent>,
  openedAt: number,
): Promise<() => Promise<void>> {
  let plannedErasure: { readonly since: number; readonly timer: NodeJS.Timeout } | undefined
  let isStopped = false
  /** `since` is when the oldest value that is still stored was replaced or removed. A snapshot resets it to null. */
  const erase = async (since: number | null): Promise<void> => {
    if (since === null) return
    await stored
      .rewrite((state) => {
        // Each server of a store has a timer, and one snapshot is enough.
        if (state.formerValuesSince !== since) throw ALREADY_ERASED
        // The rewrite adds no event. It only stores the current state, which lacks the former values.
        return []
      })
      .catch((error: unknown) => {
        if (error !== ALREADY_ERASED)
          emitWarning(
            `a replaced or removed secret is still stored, and will be erased later: ${asError(error).message}`,
            { code: 'LEASTWISE_NOT_ERASED' },
          )
      })
  }
  const planErasure = (delayMs = ERASE_DELAY_MS): void => {
    const since = stored.state().formerValuesSince
    if (isStopped || since === null || since === plannedErasure?.since) return
    const eraseAndPlanNext = async (): Promise<void> => {
      await erase(since)
      if (plannedErasure?.since === since) plannedErasure = undefined
      planErasure()
    }
    clearTimeout(plannedErasure?.timer)
    plannedErasure = { since, timer: setTimeout(() => void eraseAndPlanNext(), delayMs).unref() }
  }
  // The time that has passed before this start counts towards the delay. Otherwise a series of short-lived processes
  // would never erase. `Math.abs` keeps a stored time far in the future, from a wrong clock, from delaying the erasure.
  const waitedMs = Math.abs(openedAt - (stored.state().formerValuesSince ?? openedAt))
  const leftMs = ERASE_DELAY_MS - waitedMs
  if (leftMs <= 0) await waitAtMost(erase(stored.state().formerValuesSince), MAX_START_WAIT_MS)
  planErasure(leftMs > 0 ? leftMs : ERASE_DELAY_MS)
  stored.listen(() => planErasure())
  return async () => {
    isStopped = true
    clearTimeout(plannedErasure?.timer)
    await erase(stored.state().formerValuesSince)
  }
}
