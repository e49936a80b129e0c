import type { SharedLog } from '@leastwise/raftlog-etcd'
import { SKIP_EVICTION_NUMBERS_COMMAND } from '../skip-eviction-numbers.ts'
import { openSharedStore, type SharedStoreOptions } from './shared-store.ts'

/**
 * Prepares a shared log after the operator has accepted its rollback. Call this function before saving the acceptance.
 * After a crash, the next start then runs it again.
 */
export async function prepareLogAfterRollback(
  log: SharedLog,
  options: Pick<SharedStoreOptions, 'signal' | 'trustBundle'>,
): Promise<void> {
  const done = new AbortController()
  const signal = AbortSignal.any([options.signal, done.signal])
  try {
    // `fail` can do nothing, because a failure of the log's reader also rejects `openSharedStore` or `commit`.
    const store = await openSharedStore(log, { ...options, signal, fail: () => undefined })
    await store.commit(() => [SKIP_EVICTION_NUMBERS_COMMAND])
  } finally {
    done.abort()
  }
}
