import { checkBytes, type Rules, readOptions } from '@leastwise/base'
import { ANY_NUMBER, CLOCK } from '@leastwise/raftlog/port-rules.ts'
import type { Clock, DataKeyCache } from '@leastwise/raftlog/ports.ts'
import { LRUCache } from 'lru-cache'

/** Options of {@link dataKeyCache}. */
export interface DataKeyCacheOptions {
  /** The maximum number of keys in the cache, at least 1. A key rotation uses two. */
  readonly maxKeys: number
  /** How long a key stays valid in the cache after it was added, in milliseconds. At least 1. */
  readonly maxAgeMs: number
  readonly clock: Clock
}

const CACHE_OPTIONS: Rules<DataKeyCacheOptions> = {
  maxKeys: ANY_NUMBER,
  maxAgeMs: ANY_NUMBER,
  clock: CLOCK,
}

const isCount = (value: number): boolean => Number.isSafeInteger(value) && value >= 1

/**
 * Creates a cache of decrypted data keys. It overwrites each key with zeros when it removes the key.
 *
 * @throws RangeError if `maxKeys` or `maxAgeMs` is not a whole number of at least 1.
 */
export function dataKeyCache(options: DataKeyCacheOptions): DataKeyCache {
  const { maxKeys, maxAgeMs, clock } = readOptions('dataKeyCache', options, CACHE_OPTIONS)
  // `LRUCache` would treat 0 and NaN as "no limit".
  if (!isCount(maxKeys)) throw new RangeError('maxKeys must be a whole number of at least 1')
  if (!isCount(maxAgeMs)) throw new RangeError('maxAgeMs (keyMaxAgeMs of a log) must be a whole number of at least 1')
  // `LRUCache` publishes its values on a diagnostics channel. A closure keeps the key out of an application's log.
  const cache = new LRUCache<string, () => Uint8Array>({
    max: maxKeys,
    ttl: maxAgeMs,
    // Read the injected clock at each access. Otherwise `LRUCache` would cache the time, with a real timer.
    ttlResolution: 0,
    // `LRUCache` treats the time 0 as unset, and a clock for tests may start there. So 1 is added.
    perf: { now: () => clock.now() + 1 },
    dispose: (read) => {
      read().fill(0)
    },
    noDisposeOnSet: false,
  })
  return {
    get: (id) => cache.get(id)?.(),
    set: (id, key) => {
      checkBytes('key', key)
      // If the same array is set again, its closure is reused. With a new closure, the cache would dispose of the old
      // one, and so wipe the key that it is storing.
      const cachedKey = cache.peek(id, { allowStale: true })
      cache.set(id, cachedKey?.() === key ? cachedKey : () => key)
    },
    delete: (id) => {
      cache.delete(id)
    },
    clear: () => {
      cache.clear()
    },
  }
}
