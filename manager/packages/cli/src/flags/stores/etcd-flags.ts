import { ClusterError, formatPrivateKey } from '@leastwise/contract'
import { acceptRolledBackLog } from '@leastwise/log/anchor/anchoring.ts'
import type { EtcdLogOptions } from '@leastwise/manager'
import { type ParsedArguments, readStringOption } from '../command.ts'
import { readPemOption, readPrivateKeyOption } from '../file-flags.ts'
import { readAcceptedRollbackEpoch } from './anchor-flags.ts'

/** The flags of `leastwise manager` that configure etcd. */
const ETCD_FLAG_NAMES = ['engine', 'etcd', 'etcd-ca', 'etcd-cert', 'etcd-key', 'etcd-name'] as const

/**
 * Parses the etcd options; null for the default engine.
 *
 * @throws {@link ClusterError} `USAGE`
 */
export function readEtcdFlags(given: ParsedArguments): EtcdLogOptions | null {
  const engine = readStringOption(given, 'engine') ?? 'file'
  if (engine !== 'file' && engine !== 'etcd') throw new ClusterError('USAGE', '--engine takes file or etcd')
  if (engine === 'file') {
    const stray = ETCD_FLAG_NAMES.slice(1).find((option) => readStringOption(given, option) !== undefined)
    if (stray === undefined) return null
    throw new ClusterError('USAGE', `--${stray} needs --engine etcd`)
  }
  const endpoints = (readStringOption(given, 'etcd') ?? '').split(',').filter((endpoint) => endpoint !== '')
  if (endpoints.length === 0 || !endpoints.every((endpoint) => endpoint.startsWith('https://')))
    throw new ClusterError('USAGE', '--engine etcd needs --etcd https://HOST:PORT[,https://HOST:PORT...]')
  const needed = <T>(content: T | null, option: (typeof ETCD_FLAG_NAMES)[number]): T => {
    if (content !== null) return content
    throw new ClusterError('USAGE', `--engine etcd needs --${option} FILE; see leastwise help`)
  }
  const serverName = readStringOption(given, 'etcd-name')
  const accepted = readAcceptedRollbackEpoch(given)
  return {
    endpoints,
    tls: {
      trustBundle: needed(readPemOption(given, 'etcd-ca', 'root certificate'), 'etcd-ca'),
      certificateChain: needed(readPemOption(given, 'etcd-cert', 'certificate'), 'etcd-cert'),
      privateKey: formatPrivateKey(needed(readPrivateKeyOption(given, 'etcd-key'), 'etcd-key')),
      ...(serverName === undefined ? {} : { serverName }),
    },
    ...(accepted === null ? {} : { [acceptRolledBackLog]: accepted }),
  }
}
