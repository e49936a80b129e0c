import { acceptRolledBackLog } from '@leastwise/raftlog'
import { ClusterError } from '../../errors.ts'
import type { EtcdLogOptions } from '../../manager/startup/etcd-log.ts'
import { formatPrivateKey } from '../../system/private-key.ts'
import type { CommandName } from '../profile.ts'
import { acceptedEpoch } from './anchor-flags.ts'
import { type Given, textOf } from './command.ts'
import { namedPem, namedPrivateKey } from './file-flags.ts'

/** The flags of `leastwise manager` that configure etcd. */
const etcdOptions = ['engine', 'etcd', 'etcd-ca', 'etcd-cert', 'etcd-key', 'etcd-name'] as const

/**
 * Parses the etcd options; null for the default engine.
 *
 * @throws {@link ClusterError} `USAGE`
 */
export function etcdSettings(given: Given, command: CommandName): EtcdLogOptions | null {
  const engine = textOf(given, 'engine') ?? 'file'
  if (engine !== 'file' && engine !== 'etcd') throw new ClusterError('USAGE', '--engine takes file or etcd')
  if (engine === 'file') {
    const stray = etcdOptions.slice(1).find((option) => textOf(given, option) !== undefined)
    if (stray === undefined) return null
    throw new ClusterError('USAGE', `--${stray} needs --engine etcd`)
  }
  const endpoints = (textOf(given, 'etcd') ?? '').split(',').filter((endpoint) => endpoint !== '')
  if (endpoints.length === 0 || !endpoints.every((endpoint) => endpoint.startsWith('https://')))
    throw new ClusterError('USAGE', '--engine etcd needs --etcd https://HOST:PORT[,https://HOST:PORT...]')
  const needed = <T>(content: T | null, option: (typeof etcdOptions)[number]): T => {
    if (content !== null) return content
    throw new ClusterError('USAGE', `--engine etcd needs --${option} FILE; see ${command} help`)
  }
  const serverName = textOf(given, 'etcd-name')
  const accepted = acceptedEpoch(given)
  return {
    endpoints,
    tls: {
      trustBundle: needed(namedPem(given, 'etcd-ca', 'root certificate'), 'etcd-ca'),
      certificateChain: needed(namedPem(given, 'etcd-cert', 'certificate'), 'etcd-cert'),
      privateKey: formatPrivateKey(needed(namedPrivateKey(given, 'etcd-key'), 'etcd-key')),
      ...(serverName === undefined ? {} : { serverName }),
    },
    ...(accepted === null ? {} : { [acceptRolledBackLog]: accepted }),
  }
}
