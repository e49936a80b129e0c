import { evictionsIn, MAX_INTERMEDIATE_LIFETIME_MS } from '@leastwise/identity'
import { errorCodeOf } from '../../../errors.ts'
import { type SteadyClock, sleepAndMeasure } from '../../../system/steady-clock.ts'
import type { ManagerComponents } from '../../ports/parts.ts'
import type { ClusterState } from '../../state/cluster-state.ts'

/** The interval between two cleanups. Entries expire only at the start of an hour. */
export const CLEANUP_INTERVAL_MS = 3_600_000

/**
 * The system clock is trusted if it is ahead of the latest time in the log by less than this duration. This is half the
 * safety margin of a temporary node's eviction.
 */
const MAX_TRUSTED_CLOCK_LEAD_MS = 43_200_000

export type ExpiryCleanupOptions = Pick<ManagerComponents, 'announce' | 'store'> & SteadyClock

/** Returns a time that the log proves to be in the past. Returns null if the log has nothing that could expire. */
function latestTimeKnownToHavePassed({ absences, evictions, issuers }: ClusterState): number | null {
  let latest = absences.past
  // Temporary nodes are removed automatically, even while the clock is wrong. So the times of their evictions are not
  // trusted.
  for (const { at, reason } of evictionsIn(evictions))
    if (reason !== 'cessation-of-operation') latest = Math.max(latest ?? at, at)
  for (const { issued } of issuers.values())
    for (const { notAfter } of issued) latest = Math.max(latest ?? 0, notAfter - MAX_INTERMEDIATE_LIFETIME_MS)
  return latest
}

/**
 * Removes expired evictions and expired values of secrets from the state, at the start and then every hour. The cleanup
 * runs even if no new eviction occurs. If nothing has expired, nothing is written. If several managers check at the
 * same time, only one writes.
 *
 * A clock that is ahead must not make an eviction expire. The time used is the latest time in the log at the start,
 * plus this manager's uptime. So an expired entry may stay longer, by the time during which no manager ran.
 *
 * A cluster with temporary nodes writes this trusted time into the log every hour, so that a restart does not reset the
 * trusted time.
 *
 * @throws the reason of `signal`.
 */
export async function removeExpiredEntries(options: ExpiryCleanupOptions, signal: AbortSignal): Promise<void> {
  const { store, now, announce } = options
  const log: { past: number | null } = { past: null }
  for (;;) {
    signal.throwIfAborted()
    try {
      await store.commit((state) => {
        log.past ??= latestTimeKnownToHavePassed(state)
        const values = { part: 'secrets', command: { type: 'clear-up', now: now() } } as const
        if (log.past === null) return [values]
        const noted = state.absences.past
        if (noted !== null) {
          log.past = Math.max(log.past, noted)
          // Each restart makes the trusted time late, by the time since the last timestamp in the log. A plausible
          // system time is adopted here, so that those delays do not accumulate.
          if (now() - log.past < MAX_TRUSTED_CLOCK_LEAD_MS) log.past = now()
        }
        const at = Math.min(now(), log.past)
        return [
          values,
          ...(noted === null ? [] : [{ part: 'absences', command: { type: 'note-time', past: at } } as const]),
          { part: 'membership', command: { type: 'prune', now: at } },
          { part: 'operators', command: { type: 'prune', now: at } },
          { part: 'evictions', command: { type: 'forget-ended', now: at } },
          { part: 'issuers', command: { type: 'forget-ended', now: at } },
          { part: 'joinRules', command: { type: 'forget-ended', now: at } },
        ]
      })
    } catch (error) {
      announce({ event: 'forgetting-delayed', code: errorCodeOf(error) ?? 'INTERNAL' })
    }
    const passedMs = await sleepAndMeasure(options, CLEANUP_INTERVAL_MS, signal)
    if (log.past !== null) log.past += passedMs
  }
}
