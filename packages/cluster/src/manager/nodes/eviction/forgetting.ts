import { evictionsIn, MAX_INTERMEDIATE_LIFETIME_MS } from '@leastwise/identity'
import { codeOf } from '../../../errors.ts'
import type { Needs } from '../../ports/parts.ts'
import type { ClusterState } from '../../state/cluster-state.ts'

/** Entries end on the hour. */
export const FORGET_EVERY_MS = 3_600_000

export type ForgettingOptions = Needs<'announce' | 'now' | 'sleep' | 'store'>

/** An instant that has surely come, by what the log has seen; null before it has seen anything that could end. */
function surelyPast({ evictions, issuers }: ClusterState): number | null {
  let latest: number | null = null
  for (const { at } of evictionsIn(evictions)) latest = Math.max(latest ?? at, at)
  for (const { issued } of issuers.values())
    for (const { notAfter } of issued) latest = Math.max(latest ?? 0, notAfter - MAX_INTERMEDIATE_LIFETIME_MS)
  return latest
}

/**
 * Takes evictions that have ended, and values of secrets that have expired, out of the log's state, at the start and every hour, whether somebody is evicted or not. Where nothing has ended, nothing is
 * written; of several managers that look at the same time one writes.
 *
 * A clock that is ahead ends no eviction: what counts is how far the log had come at the start, and how long this manager has run since. So what has ended may
 * stay for as long as no manager ran.
 *
 * @throws the reason of `signal`.
 */
export async function forgetEnded(
  { store, now, sleep, announce }: ForgettingOptions,
  signal: AbortSignal,
): Promise<void> {
  const log: { past: number | null } = { past: null }
  for (;;) {
    signal.throwIfAborted()
    try {
      await store.commit((state) => {
        log.past ??= surelyPast(state)
        const values = { part: 'secrets', command: { type: 'clear-up', now: now() } } as const
        if (log.past === null) return [values]
        const at = Math.min(now(), log.past)
        return [
          values,
          { part: 'membership', command: { type: 'prune', now: at } },
          { part: 'operators', command: { type: 'prune', now: at } },
          { part: 'evictions', command: { type: 'forget-ended', now: at } },
          { part: 'issuers', command: { type: 'forget-ended', now: at } },
        ]
      })
    } catch (error) {
      announce({ event: 'forgetting-delayed', code: codeOf(error) ?? 'INTERNAL' })
    }
    await sleep(FORGET_EVERY_MS, { signal })
    if (log.past !== null) log.past += FORGET_EVERY_MS
  }
}
