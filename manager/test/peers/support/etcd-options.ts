import { readFileSync } from 'node:fs'
import type { EtcdLogOptions } from 'leastwise/etcd'

/** What the arguments of a manager's command line say, as options. */
export function etcdOptions(args: readonly string[]): EtcdLogOptions {
  const valueOf = (name: string): string => args[args.indexOf(name) + 1] ?? ''
  const fileOf = (name: string): string => readFileSync(valueOf(name), 'utf8')
  const tls = {
    trustBundle: fileOf('--etcd-ca'),
    certificateChain: fileOf('--etcd-cert'),
    privateKey: fileOf('--etcd-key'),
    ...(args.includes('--etcd-name') ? { serverName: valueOf('--etcd-name') } : {}),
  }
  return { endpoints: valueOf('--etcd').split(','), tls }
}
