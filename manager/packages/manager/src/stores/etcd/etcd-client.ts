import { ClusterError } from '@leastwise/contract'

/** Calls `connect`, and turns a failure into a `USAGE` error about the etcd settings. */
export function connectOrThrowUsageError<T>(connect: () => T): T {
  try {
    return connect()
  } catch (cause) {
    throw new ClusterError('USAGE', 'the addresses or certificates for etcd cannot be used; look at --etcd*', { cause })
  }
}
