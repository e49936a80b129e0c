// Remembers the results of checks of peers, so that a busy server does not verify one certificate again and again.

import { ANYTHING, FUNCTION, limit, type Rules, readOptions } from '@leastwise/base'
import { LRUCache } from 'lru-cache'
import { CLOCK } from '../../../helpers/rules.ts'
import type { Clock } from '../../../ports.ts'

/** Options of {@link createDecisionCache}. */
export interface DecisionCacheOptions<Decision> {
  /** The maximum number of cached decisions. The least recently used decision is dropped first. */
  readonly max: number
  /** The longest time for which a decision is reused, in milliseconds. */
  readonly ttlMs: number
  readonly clock: Pick<Clock, 'now'>
  /**
   * Returns the time at which a decision expires, in epoch milliseconds. An example is the expiry of the peer's
   * certificate.
   */
  readonly expiresAt?: (decision: Decision) => number
}

const CACHE_RULES: Rules<DecisionCacheOptions<unknown>> = {
  // `LRUCache` checks the size, and nothing is cached without a valid time.
  max: ANYTHING,
  ttlMs: ANYTHING,
  clock: CLOCK,
  expiresAt: limit(FUNCTION),
}

/**
 * Caches the results of checking peers. Each result belongs to an epoch (a version number of the trust state), and is
 * never returned for another epoch.
 */
export interface DecisionCache<Decision> {
  /**
   * Returns the cached decision for `key` and `epoch`, or calls `decide` and caches its result. An error of `decide` is
   * passed on and is not cached.
   *
   * @param key - The fingerprint of the peer's certificate, combined with any other input of the decision.
   * @param epoch - A number that the application changes whenever the trusted roots, the roles or the membership
   *   change.
   */
  readonly recall: (key: string, epoch: number, decide: () => Decision) => Decision
  /** Removes all cached decisions. */
  readonly clear: () => void
  readonly size: number
}

interface CacheEntry<Decision> {
  readonly epoch: number
  /**
   * Returns the decision. A function hides it, because `LRUCache` publishes its values on a diagnostics channel, and an
   * application's decision may contain a secret.
   */
  readonly read: () => Decision
  /** The decision is valid from `from` to `to`, inclusive. So it also becomes invalid if the clock is set back. */
  readonly from: number
  readonly to: number
}

/**
 * Creates a {@link DecisionCache} of limited size. A decision can be any value except `undefined`, and is returned
 * without copying.
 */
export function createDecisionCache<Decision>(options: DecisionCacheOptions<Decision>): DecisionCache<Decision> {
  const { max, ttlMs, clock, expiresAt } = readOptions('createDecisionCache', options, CACHE_RULES)
  // The expiry of `LRUCache` is not used. It follows a monotonic clock, but a decision expires by the time of `clock`.
  const entries = new LRUCache<string, CacheEntry<Decision>>({ max })
  return {
    recall: (key, epoch, decide) => {
      const entry = entries.get(key)
      const now = clock.now()
      if (entry?.epoch === epoch && entry.from <= now && now <= entry.to) return entry.read()
      // The old entry is deleted first, so that it cannot be used again if `decide` throws.
      if (entry !== undefined) entries.delete(key)
      const decision = decide()
      // `Math.min` also converts a `ttlMs` that is text, which `+` would append to the time.
      const leftMs = Math.min(ttlMs, expiresAt === undefined ? Infinity : expiresAt(decision) - now)
      if (leftMs > 0) entries.set(key, { epoch, read: () => decision, from: now, to: now + leftMs })
      return decision
    },
    clear: () => {
      entries.clear()
    },
    get size() {
      return entries.size
    },
  }
}
