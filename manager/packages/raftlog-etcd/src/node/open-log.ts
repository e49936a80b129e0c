import { systemClock } from '@leastwise/base/node/clock.ts'
import { systemRandom } from '@leastwise/base/node/crypto.ts'
import { nodeCipherSuite } from '@leastwise/raftlog/node/cipher-suite.ts'
import { createSharedLog, openSharedLog } from '../open-shared-log.ts'
import type { SharedLog, SharedLogParts } from '../shared-log.ts'

/** Options of {@link createEtcdLog} and {@link openEtcdLog}. These functions use Node's clock and cryptography. */
export type EtcdLogOptions = Omit<SharedLogParts, 'suite' | 'random' | 'clock'> & Pick<Partial<SharedLogParts>, 'clock'>

const parts = (options: EtcdLogOptions): SharedLogParts => ({
  suite: nodeCipherSuite,
  random: systemRandom,
  clock: systemClock,
  ...options,
})

/**
 * Creates a shared log. `member` becomes its first member.
 *
 * @throws RaftLogError `LOG_EXISTS` if the store already has this log.
 * @throws {@link EtcdLogError} `ETCD_UNREACHABLE`, `ETCD_REFUSED` or `ETCD_FULL`; `APPEND_UNKNOWN` if the log may have
 *   been created.
 */
export async function createEtcdLog(
  options: EtcdLogOptions,
  call: { readonly signal: AbortSignal },
): Promise<SharedLog> {
  return await createSharedLog(parts(options), call)
}

/**
 * Opens an existing shared log as one of its members.
 *
 * @throws RaftLogError `LOG_MISSING` if the store has no such log.
 * @throws {@link EtcdLogError} `MEMBER_UNKNOWN` or `MEMBER_KEY_WRONG` if `member` has no access.
 * @throws {@link EtcdLogError} `ROSTER_NOT_AUTHENTIC` if the data key is not a successor of the key in `pin`.
 * @throws {@link EtcdLogError} `LOG_ROLLED_BACK` if the log is older than `pin` or `remembered`.
 * @throws {@link EtcdLogError} `LOG_UNCONFIRMED` if `remembered` is given, and the data key is newer than `pin`.
 */
export async function openEtcdLog(options: EtcdLogOptions, call: { readonly signal: AbortSignal }): Promise<SharedLog> {
  return await openSharedLog(parts(options), call)
}
