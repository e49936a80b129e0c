import type { Store } from './store.ts'

/** The pause between two reads for the changes of other processes, unless the store has `pollMs`. */
export const DEFAULT_POLL_MS = 400
const MIN_POLL_MS = 10
// Limit (The log): `pollMs` of a `store` | 10 ms to $; 400 ms unless set | `RangeError`
const MAX_POLL_MS = 60_000

/**
 * Returns the `pollMs` of a store, or null if it has none.
 *
 * @throws TypeError or RangeError for a wrong value.
 */
export function pollMsOf(store: Pick<Store, 'pollMs'>): number | null {
  const pollMs = store.pollMs ?? null
  // A proxy that forwards each call has a function for every name.
  if (pollMs === null || typeof pollMs === 'function') return null
  const rule = `store.pollMs must be a whole number from ${MIN_POLL_MS} to ${MAX_POLL_MS}`
  if (!Number.isInteger(pollMs)) throw new TypeError(rule)
  if (pollMs < MIN_POLL_MS || pollMs > MAX_POLL_MS) throw new RangeError(rule)
  return pollMs
}
