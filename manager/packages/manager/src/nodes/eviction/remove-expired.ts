import { errorCodeOf, type SteadyClock, sleepAndMeasure } from '@leastwise/contract'
import { evictionsIn } from '@leastwise/membership/eviction/eviction-book.ts'
import { trustedTime } from '@leastwise/membership/eviction/trusted-time.ts'
import { MAX_INTERMEDIATE_LIFETIME_MS } from '@leastwise/membership/membership/membership.ts'
import type { ManagerComponents } from '../../ports/components.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import { buildExpireKeptGrantsCommands } from '../../state/secrets/kept-grants.ts'
import { buildMarkCleanupCommands } from '../restore/suspension.ts'

/** The interval between two cleanups. Entries expire only at the start of an hour. */
export const CLEANUP_INTERVAL_MS = 3_600_000

export type ExpiryCleanupOptions = Pick<ManagerComponents, 'announce' | 'store'> & SteadyClock

/** Returns a time that the log proves to be in the past. Returns null if the log has nothing that could expire. */
function findLatestTimeProvenByLog({ absences, evictions, issuers }: ClusterState): number | null {
  let latest = absences.past
  // The evictions of temporary nodes are skipped. These nodes are removed automatically, even while the clock is wrong,
  // so the timestamps of their evictions cannot be trusted.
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
 * A system clock that is ahead must not make an eviction expire. So evictions expire according to a trusted time: the
 * latest time in the log when this manager started, plus this manager's uptime. The trusted time does not advance while
 * no manager runs, so an expired entry may stay that much longer.
 *
 * A cluster with temporary nodes writes the trusted time into the log every hour, so that a restart does not reset the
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
        log.past ??= findLatestTimeProvenByLog(state)
        const values = { part: 'secrets', command: { type: 'clear-up', now: now() } } as const
        if (log.past === null) return [values, ...buildMarkCleanupCommands(state, now())]
        const noted = state.absences.past
        if (noted !== null) log.past = trustedTime(Math.max(log.past, noted), now())
        const at = Math.min(now(), log.past)
        return [
          values,
          ...(noted === null ? [] : [{ part: 'absences', command: { type: 'note-time', past: at } } as const]),
          { part: 'membership', command: { type: 'prune', now: at } },
          { part: 'operators', command: { type: 'prune', now: at } },
          { part: 'evictions', command: { type: 'forget-ended', now: at } },
          { part: 'issuers', command: { type: 'forget-ended', now: at } },
          { part: 'joinRules', command: { type: 'forget-ended', now: at } },
          ...buildExpireKeptGrantsCommands(state, at),
          ...buildMarkCleanupCommands(state, at),
        ]
      })
    } catch (error) {
      announce({ event: 'forgetting-delayed', code: errorCodeOf(error) ?? 'INTERNAL' })
    }
    const passedMs = await sleepAndMeasure(options, CLEANUP_INTERVAL_MS, signal)
    if (log.past !== null) log.past += passedMs
  }
}
