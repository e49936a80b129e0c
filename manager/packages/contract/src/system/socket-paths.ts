import { join } from 'node:path'
import { isWindows } from '@leastwise/base/node/platform.ts'
import { resolveDataDirectory } from '@leastwise/storage/directory/adopt-directory.ts'
import { ClusterError } from '../errors.ts'

/**
 * The kernel's limit for a socket's path (`sun_path`), without the final zero byte. Linux allows four bytes more than
 * other systems.
 */
const MAX_SOCKET_PATH_BYTES = process.platform === 'linux' ? 107 : 103

/** Returns the path of a socket inside a data directory. Only the directory's owner can reach the socket. */
function socketPathIn(dataDirectory: string, name: string): string {
  const path = join(dataDirectory, name)
  if (!isWindows() && Buffer.byteLength(path) > MAX_SOCKET_PATH_BYTES) {
    throw new ClusterError(
      'SOCKET_PATH_TOO_LONG',
      `the path of the socket ${name} would have ${Buffer.byteLength(path)} bytes and the system allows ${MAX_SOCKET_PATH_BYTES}; use a data directory with a shorter path`,
    )
  }
  return path
}

/** Returns the path of the socket on which a manager listens for local operators. */
export const operatorSocketPath = (dataDirectory: string): string =>
  socketPathIn(resolveDataDirectory(dataDirectory), 'operator.sock')

/** The socket that a worker holds as the lock of its directory. It answers no requests. */
export const workerSocketPath = (dataDirectory: string): string => socketPathIn(dataDirectory, 'worker.sock')
