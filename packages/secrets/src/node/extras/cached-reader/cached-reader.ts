import { ANYTHING, having, type Rules, readOptions } from '@leastwise/base'
import { LRUCache } from 'lru-cache'
import type { Clock, SecretReader } from '../../../ports.ts'
import type { Secret } from '../../../secret.ts'

/** Options of {@link cachedReader}. */
export interface CachedReaderOptions {
  /**
   * How long a value is cached, in milliseconds. It must be above 0. A change at the source is seen after this time at
   * the latest.
   */
  readonly ttlMs: number
  /** The maximum total size of the cached values, in bytes. It must be above 0. A larger value is never cached. */
  readonly maxBytes: number
  readonly clock: Pick<Clock, 'now'>
}

/** A wrong limit is a `RangeError`, which `cachedReader` throws itself. */
const OPTIONS: Rules<CachedReaderOptions> = { ttlMs: ANYTHING, maxBytes: ANYTHING, clock: having('now', 'a clock') }

/** A {@link SecretReader} that caches values, with limits on their total size and their age. */
export interface CachedReader extends SecretReader, Disposable {
  /**
   * Wipes the cached value of one id, so that the next read asks the source. The result of a read that is still running
   * is not cached either.
   */
  readonly forget: (id: string) => void
  /** Returns the number of cached values. An expired value counts until it is next requested. */
  readonly size: () => number
}

/**
 * Adds a cache to a slow reader, such as one that asks an external store at each start of a task.
 *
 * A cached value is wiped when it is evicted, when it is requested after its expiry, at `forget`, and when the reader
 * is disposed. Failed reads are not cached.
 *
 * @throws RangeError if a limit is not a positive whole number.
 */
export function cachedReader(reader: SecretReader, settings: CachedReaderOptions): CachedReader {
  const { ttlMs, maxBytes, clock } = readOptions('cachedReader', settings, OPTIONS)
  for (const limit of [ttlMs, maxBytes]) {
    if (!Number.isSafeInteger(limit) || limit < 1)
      throw new RangeError('expected ttlMs and maxBytes as positive whole numbers')
  }
  let isOpen = true
  let lastReadAt = 0
  /** The running reads whose result may be cached. `forget` removes a read from this set. */
  const reading = new Set<{ readonly id: string }>()
  const kept = new LRUCache<string, Secret>({
    maxSize: maxBytes,
    sizeCalculation: (secret) => Math.max(1, secret.sizeBytes),
    ttl: ttlMs,
    // Without this, `LRUCache` would cache the time with a real timer.
    ttlResolution: 0,
    // `LRUCache` treats the time 0 as unset. So each time that it gets, here and in `start` below, is 1 higher.
    perf: { now: () => clock.now() + 1 },
    dispose: (secret) => {
      secret[Symbol.dispose]()
    },
  })
  const close = (): void => {
    isOpen = false
    kept.clear()
  }
  return {
    read: async (id, options) => {
      options.signal.throwIfAborted()
      const now = clock.now()
      // After the clock was set back, the age of the cached values is unknown.
      if (now < lastReadAt) kept.clear()
      lastReadAt = now
      const hit = kept.get(id)
      if (hit !== undefined) return hit.clone()
      const runningRead = { id }
      reading.add(runningRead)
      try {
        const secret = await reader.read(id, options)
        // The age counts from the start of the read, because the source may have changed the value since then.
        if (reading.has(runningRead) && isOpen && secret.sizeBytes <= maxBytes)
          kept.set(id, secret.clone(), { start: now + 1 })
        return secret
      } finally {
        reading.delete(runningRead)
      }
    },
    forget: (id) => {
      kept.delete(id)
      for (const runningRead of reading) if (runningRead.id === id) reading.delete(runningRead)
    },
    size: () => kept.size,
    [Symbol.dispose]: close,
  }
}
