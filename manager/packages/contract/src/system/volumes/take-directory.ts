import type { Socket } from 'node:net'
import { openDirectories } from '@leastwise/storage/directory/open-directories.ts'
import { acquireSocketLock, translateSocketError } from '@leastwise/storage/directory/socket-lock.ts'
import { ClusterError } from '../../errors.ts'
import { workerSocketPath } from '../socket-paths.ts'

/**
 * Locks a data directory, so that no second worker can use it. A second worker would use the same identity and delete
 * the first worker's files.
 *
 * @param shown - The directory's name in error messages.
 * @param onConnection - Serves other processes of the same node. By default they get no answer.
 * @returns a function that releases the directory.
 */
export async function lockDataDirectory(
  dataDirectory: string,
  shown: string = dataDirectory,
  onConnection?: (caller: Socket) => void,
): Promise<() => void> {
  const leave = await acquireSocketLock(workerSocketPath(dataDirectory), onConnection).catch((error: unknown) => {
    throw translateSocketError(error, shown, ClusterError)
  })
  if (leave === null) throw new ClusterError('ALREADY_RUNNING', `another worker runs in ${shown}; stop it first`)
  // A worker in this process hides the listed directories from its programs.
  const held = { directory: dataDirectory }
  openDirectories().add(held)
  return () => {
    openDirectories().delete(held)
    leave()
  }
}
