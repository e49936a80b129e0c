import type { SharedLog } from '@leastwise/raftlog-etcd'
import { SKIP_EVICTION_NUMBERS } from '../skip-eviction-numbers.ts'
import { openSharedStore, type SharedStoreOptions } from './shared-store.ts'

/**
 * Prepares a shared log whose rollback the operator has accepted. Call it before the acceptance is saved, so that the
 * next start repeats it after a crash.
 */
export async function acceptRollbackOf(
  log: SharedLog,
  options: Pick<SharedStoreOptions, 'signal' | 'trustBundle'>,
): Promise<void> {
  const done = new AbortController()
  const signal = AbortSignal.any([options.signal, done.signal])
  try {
    // A failure of the reader also rejects the opening or the commit.
    const store = await openSharedStore(log, { ...options, signal, fail: () => undefined })
    await store.commit(() => [SKIP_EVICTION_NUMBERS])
  } finally {
    done.abort()
  }
}
