// `etcdStore` only checks its arguments. The first call of the store loads `etcd-records.ts`.

import { checkArgument, readOptions } from '@leastwise/base/arguments/read-options.ts'
import { having, oneOf, optional, POSITIVE_WHOLE_NUMBER, textRule } from '@leastwise/base/arguments/rules.ts'
import { loadOnFirstCall } from '@leastwise/storage/stores/databases/load-on-first-call.ts'
import type { ReadyStore, StoreOptions } from '@leastwise/storage/stores/databases/store-options.ts'
import type { EtcdClient } from './etcd.ts'

/** The options of `etcdStore`. */
export interface EtcdStoreOptions extends StoreOptions {
  /** Comes before each key. One prefix holds one cluster. The default is `/leastwise-blocks/`. */
  readonly prefix?: string
  /**
   * etcd keeps each deleted key in its history until somebody compacts that. With `'forget'`, the default, the store
   * compacts the history of the whole etcd each time that it deletes records. Pass `'keep'` for an etcd that other
   * programs share. A removed secret then stays in the history until etcd's next compaction.
   */
  readonly history?: 'forget' | 'keep'
}

/**
 * Creates a `Store` in etcd 3.4 or newer. Give it the result of `etcdClient`. A call waits while etcd elects a leader.
 *
 * @example
 * ```ts
 * import { openCa } from 'leastwise/identity/node'
 * import { type EtcdClient, etcdStore } from 'leastwise/stores'
 *
 * export async function start(etcd: EtcdClient, unlockKey: string) {
 *   return await openCa({ store: etcdStore(etcd), unlockKey })
 * }
 * ```
 */
export function etcdStore(etcd: EtcdClient, options: EtcdStoreOptions = {}): ReadyStore {
  checkArgument('etcdStore', 'the first argument', etcd, having('txn', 'the result of etcdClient'))
  const {
    prefix = '/leastwise-blocks/',
    history = 'forget',
    pollMs,
  } = readOptions('etcdStore', options, {
    prefix: optional(textRule('at most 100 letters, digits or _ . : / -', (text) => /^[\w.:/-]{0,100}$/.test(text))),
    history: optional(oneOf('forget', 'keep')),
    pollMs: optional(POSITIVE_WHOLE_NUMBER),
  })
  return loadOnFirstCall(pollMs, async () => (await import('./etcd-records.ts')).openRecords(etcd, prefix, history))
}
