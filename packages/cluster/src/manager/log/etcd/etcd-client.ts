import { ClusterError } from '../../../errors.ts'

/** Runs what connects to etcd; words for settings that it cannot use. */
export function usingEtcd<T>(connect: () => T): T {
  try {
    return connect()
  } catch (cause) {
    throw new ClusterError('USAGE', 'the addresses or certificates for etcd cannot be used; look at --etcd*', { cause })
  }
}
