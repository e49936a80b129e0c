// Gives one block the sole use of its files in a directory, until it closes.

import { closeSync, constants, existsSync, openSync } from 'node:fs'
import { join } from 'node:path'
import type { ErrorClass } from '@leastwise/base/errors/coded-errors.ts'
import { hasProcFile, isWindows } from '@leastwise/base/node/platform.ts'
import type { DirectoryErrorClass } from './adopt-directory.ts'
import { openDirectories } from './open-directories.ts'
import { acquireSocketLock, readFileIdentity, translateSocketError } from './socket-lock.ts'

/** Every system accepts a socket path of this length. */
const MAX_SOCKET_PATH_BYTES = 103
const REMEDY_OF_IDENTITY = ', give each process its own directory, or set waitForDirectoryMs for a reload'

/** What one holder of a directory passes on to the next about the file `NAME.state`. */
export interface StateFileStatus {
  /**
   * Whether the file may have bytes that are readable, but not on the disk. The code that writes the file changes this
   * field: it sets it if a failed write may have left such bytes, and clears it after it has replaced the file.
   *
   * If it is true at the release, the socket of the lock stays behind, as after a crash. That tells the next holder,
   * and needs no write to a failing disk.
   */
  mayBeUnflushed: boolean
}

/** A directory that a block has locked. */
interface HeldDirectory {
  readonly path: string
  readonly stateFile: StateFileStatus
  /** Whether the socket of the lock is still in its place. Another machine takes it for dead, and replaces it. */
  readonly hasLock: () => boolean
  readonly release: () => void
}

/**
 * Locks the directory of the block `name` against other processes. Where possible, the directory is used through an
 * open descriptor. Then the path of the lock is short, and renaming a parent directory does not redirect later writes.
 */
export async function holdDirectory(
  directory: string,
  name: string,
  Refusal: ErrorClass<'ALREADY_RUNNING'> & DirectoryErrorClass,
): Promise<HeldDirectory> {
  const descriptor = hasProcFile('/proc/self/fd')
    ? openSync(directory, constants.O_RDONLY | constants.O_DIRECTORY)
    : null
  const path = descriptor === null ? directory : `/proc/self/fd/${descriptor}`
  const closeDescriptor = (): void => {
    if (descriptor !== null) closeSync(descriptor)
  }
  const held = { directory }
  // A worker looks at this list, to hide the files of a block from the programs of its tasks. One may start during the
  // wait for the lock.
  openDirectories().add(held)
  try {
    const socket = join(path, `${name}.sock`)
    if (!isWindows() && Buffer.byteLength(socket) > MAX_SOCKET_PATH_BYTES)
      throw new Refusal('DATA_DIRECTORY_UNWRITABLE', `${directory} is too long for a socket; choose a shorter path`)
    // A socket that is still there shows that the last holder has died, or has left it on purpose after a failed write.
    const stateFile = { mayBeUnflushed: existsSync(socket) && existsSync(join(path, `${name}.state`)) }
    const leavesSocket = (): boolean => stateFile.mayBeUnflushed
    // The lock needs no handler for connections.
    const unlock = await acquireSocketLock(socket, undefined, leavesSocket)
    const remedy = `close it there first${name === 'identity' ? REMEDY_OF_IDENTITY : ''}`
    if (unlock === null)
      throw new Refusal('ALREADY_RUNNING', `${directory} is open in this or another process; ${remedy}`)
    const ownSocket = readFileIdentity(socket)
    const hasLock = (): boolean => readFileIdentity(socket) === ownSocket
    const release = (): void => {
      openDirectories().delete(held)
      try {
        unlock()
      } finally {
        closeDescriptor()
      }
    }
    return { path, stateFile, hasLock, release }
  } catch (error) {
    openDirectories().delete(held)
    closeDescriptor()
    // If the file system cannot hold a socket, the message recommends the last argument instead.
    throw translateSocketError(error, directory, Refusal, 'a store on a database server')
  }
}
