import { acceptRolledBackLog } from '@leastwise/raftlog'
import type { EtcdClient } from '@leastwise/raftlog-etcd'
import { type EtcdClientOptions, etcdClient } from '@leastwise/raftlog-etcd/node'
import { checkArgument, knownOptions } from '../../system/options.ts'
import { openMember } from '../log/etcd/open-member.ts'
import { decodeMembership, encodeMembership, MEMBERSHIP } from '../log/etcd/own-membership.ts'
import { foundInEtcd, joinAsManager } from './etcd-first-start.ts'
import type { SharedLog } from './shared-log.ts'

/** How a manager reaches etcd. */
export interface EtcdLogOptions extends EtcdClientOptions {
  /** Accepts the log in etcd as it is. The value is the epoch that the error for the refused log named. */
  readonly [acceptRolledBackLog]?: number
}

/**
 * The managers' log in etcd, for several managers of one cluster.
 *
 * @throws TypeError if an address is invalid, or is not protected by TLS with a client certificate.
 */
export function etcdLog(options: EtcdLogOptions): SharedLog {
  knownOptions('etcdLog', options, { callTimeoutMs: 'a number?', endpoints: 'a list of strings', tls: 'an object?' })
  if (options.tls !== undefined)
    for (const name of ['trustBundle', 'certificateChain', 'privateKey'] as const)
      checkArgument('etcdLog', `tls.${name}`, options.tls[name], 'a string or bytes')
  // Validates the options now, before the manager's keys are opened.
  etcdClient(options)
    .close()
    .catch(() => undefined)
  return logThrough(() => etcdClient(options), options[acceptRolledBackLog] ?? null)
}

/** The managers' log in the etcd that `connect` reaches. Each client that `connect` returns is closed after use. */
export function logThrough(connect: () => EtcdClient, accepted: number | null): SharedLog {
  return {
    connect,
    found: async (directory, founding) => {
      await using etcd = connect()
      return await foundInEtcd(directory, etcd, founding)
    },
    join: joinAsManager,
    open: async ({ wrapper, ...manager }) => {
      const { keys } = manager
      let { bytes } = manager
      if (wrapper !== null) {
        bytes = await encodeMembership(await decodeMembership(bytes, wrapper), wrapper)
        await keys.saveCompanion(MEMBERSHIP, bytes)
        wrapper.forget()
      }
      const etcd = connect()
      try {
        return await openMember({ ...manager, bytes, etcd, accepted })
      } catch (error) {
        await etcd.close()
        throw error
      }
    },
  }
}
