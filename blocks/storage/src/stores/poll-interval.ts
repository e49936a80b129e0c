// How often a block reads its store for the changes of other processes.

import { emitWarning } from '@leastwise/base/node/warning.ts'
import type { Store } from './store.ts'

/** The pause between two reads for the changes of other processes, unless the store has `pollMs`. */
export const DEFAULT_POLL_MS = 400
const MIN_POLL_MS = 10
// Limit: `pollMs` of a `store`. Allowed: 10 ms to `MAX_POLL_MS`; 400 ms unless set.
// Beyond it: the warning `LEASTWISE_IGNORED`.
const MAX_POLL_MS = 60_000

export const describePollMs = (): string => `a whole number from ${MIN_POLL_MS} to ${MAX_POLL_MS}`

export const isPollMs = (value: unknown): value is number =>
  Number.isInteger(value) && Number(value) >= MIN_POLL_MS && Number(value) <= MAX_POLL_MS

/** Returns the `pollMs` of a store, or null. A wrong value only warns, because it may be meant for the store's own use. */
export function pollMsOf(store: Pick<Store, 'pollMs'>): number | null {
  const pollMs: unknown = store.pollMs ?? null
  if (isPollMs(pollMs)) return pollMs
  // A proxy that forwards each call has a function for every name.
  if (pollMs !== null && typeof pollMs !== 'function')
    emitWarning(`store.pollMs is ignored; give ${describePollMs()}, or rename it`, {
      code: 'LEASTWISE_IGNORED',
    })
  return null
}
