import { nodeCipherSuite, systemClock, systemRandom } from '@leastwise/raftlog/node/internal'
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
 * @throws the same errors as {@link createSharedLog}.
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
 * @throws the same errors as {@link openSharedLog}.
 */
export async function openEtcdLog(options: EtcdLogOptions, call: { readonly signal: AbortSignal }): Promise<SharedLog> {
  return await openSharedLog(parts(options), call)
}
