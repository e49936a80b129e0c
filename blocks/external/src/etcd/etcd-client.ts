// `etcdClient` only checks its options. The first call of a client loads the gRPC library.

import { type EtcdClientOptions, readClientOptions } from './client-options.ts'
import type { EtcdClient } from './etcd.ts'

/**
 * Creates a client of etcd, which connects at its first call. A read that gets no answer is repeated at the next
 * member. A write is repeated only if no connection could be made. Otherwise it is sent once, and the next call goes to
 * another member.
 *
 * Close the client after the blocks and logs that use it.
 *
 * @throws TypeError if an address is invalid, or is not protected by TLS with a client certificate.
 *
 * @example
 * ```ts
 * import { type EtcdClientOptions, etcdClient } from 'leastwise/stores'
 *
 * export function connect(tls: NonNullable<EtcdClientOptions['tls']>) {
 *   return etcdClient({ endpoints: ['https://10.0.0.5:2379'], tls })
 * }
 * ```
 */
export function etcdClient(options: EtcdClientOptions): EtcdClient {
  const checked = readClientOptions(options)
  let loading: Promise<EtcdClient> | undefined
  const load = async (): Promise<EtcdClient> =>
    await (loading ??= import('./connect-etcd.ts').then(({ connectEtcd }) => connectEtcd(checked)))
  const close = async (): Promise<void> => await (await load()).close()
  return {
    storeName: 'etcd',
    range: async (request, call) => await (await load()).range(request, call),
    txn: async (request, call) => await (await load()).txn(request, call),
    compact: async (revision, call) => await (await load()).compact(revision, call),
    async *watch(range, revision, call) {
      yield* (await load()).watch(range, revision, call)
    },
    grantLease: async (ttlMs, call) => await (await load()).grantLease(ttlMs, call),
    keepLease: async (lease, call) => await (await load()).keepLease(lease, call),
    revokeLease: async (lease, call) => await (await load()).revokeLease(lease, call),
    close,
    [Symbol.asyncDispose]: close,
  }
}
