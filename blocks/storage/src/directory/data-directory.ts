// Creates or checks the directory in which a program stores its keys and state. It also turns the errors of the file
// system into messages with a remedy.
//
// Missing parents are created, and permissions that are too open are corrected or cause a warning.

import {
  accessSync,
  closeSync,
  constants,
  existsSync,
  fsyncSync,
  lstatSync,
  mkdirSync,
  openSync,
  realpathSync,
  rmdirSync,
  type Stats,
  statSync,
} from 'node:fs'
import { basename, dirname } from 'node:path'
import { errorCodeOf } from '@leastwise/base/errors/coded-errors.ts'
import { isError } from '@leastwise/base/realms.ts'
import {
  type DirectoryErrorClass,
  type DirectoryOwnerKind,
  isDataFileOf,
  PRIVATE_SUBDIRECTORY_NAME,
  secureExistingDirectory,
} from './adopt-directory.ts'
import { checkProgramViews } from './program-views.ts'
import { describeUnfitPlace, warnOfReplacedFolder } from './replaced-places.ts'

/** Whether the error, or one of its causes, is a full disk. */
export function isDiskFullError(error: unknown): boolean {
  for (let at = error; isError(at); at = at.cause) {
    const code = errorCodeOf(at)
    if (code === 'ENOSPC' || code === 'EDQUOT' || code === 'DISK_FULL') return true
  }
  return false
}

/** Resolves the `/proc/self/fd` path of an open directory to its real path, for error messages. */
function resolveDescriptorPath(path: string): string {
  if (!path.startsWith('/proc/self/fd/')) return path
  try {
    return realpathSync(path)
  } catch {
    return path
  }
}

/** Turns an operating system's error about a path into a readable error. The original becomes the cause. */
export function translateFileSystemError(error: unknown, givenPath: string, Refusal: DirectoryErrorClass): unknown {
  const path = resolveDescriptorPath(givenPath)
  switch (isDiskFullError(error) ? 'ENOSPC' : errorCodeOf(error)) {
    case 'ENOSPC':
    case 'EDQUOT':
      return new Refusal('DISK_FULL', `the disk that holds ${path} is full; make room and start again`, {
        cause: error,
      })
    case 'EROFS':
      return new Refusal(
        'DATA_DIRECTORY_UNWRITABLE',
        `${path} is on a read-only file system; mount it writable, or choose another directory`,
        { cause: error },
      )
    case 'EACCES':
    case 'EPERM':
      return new Refusal(
        'DATA_DIRECTORY_UNWRITABLE',
        `${path} cannot be written by this user; choose another directory or change its owner`,
        { cause: error },
      )
    case 'ENOENT':
      return new Refusal('DATA_DIRECTORY_MISSING', `the directory ${dirname(path)} does not exist; create it first`, {
        cause: error,
      })
    case 'ENOTDIR':
    case 'EEXIST':
      return new Refusal('DATA_DIRECTORY_UNWRITABLE', `${path} is not a directory; choose another place`, {
        cause: error,
      })
    case null:
    default:
      return error
  }
}

function statDataDirectory(path: string, Refusal: DirectoryErrorClass): Stats {
  const ownUid = process.getuid?.()
  const link = lstatSync(path)
  // A symbolic link is refused unless it belongs to this user or to root. Another user with write access to the parent
  // directory could otherwise redirect this process to a different directory of this user.
  if (link.isSymbolicLink() && ownUid !== undefined && link.uid !== 0 && link.uid !== ownUid)
    throw new Refusal(
      'DATA_DIRECTORY_FOREIGN',
      `${path} is a symbolic link of user ${link.uid}; give the directory itself`,
    )
  try {
    return statSync(path)
  } catch (error) {
    throw translateFileSystemError(error, path, Refusal)
  }
}

/** Creates a directory, and returns the directories that are new, the deepest first. */
function createDirectory(path: string): readonly string[] {
  try {
    mkdirSync(path, { mode: 0o700 })
    return [path]
  } catch (error) {
    if (errorCodeOf(error) === 'EEXIST') return []
    const parent = dirname(path)
    if (errorCodeOf(error) !== 'ENOENT' || parent === path) throw error
    const above = createDirectory(parent)
    // Throws if the parent is a symbolic link to a missing directory. That directory is not created, because it may be
    // on a volume that is not mounted.
    if (!existsSync(parent)) throw error
    try {
      mkdirSync(path, { mode: 0o700 })
    } catch (again) {
      if (errorCodeOf(again) === 'EEXIST') return above
      throw again
    }
    return [path, ...above]
  }
}

/** Makes the name of a new directory durable. Otherwise a power failure could take all its files. */
function syncParent(path: string): void {
  try {
    const parent = openSync(dirname(path), constants.O_RDONLY | constants.O_DIRECTORY)
    try {
      fsyncSync(parent)
    } finally {
      closeSync(parent)
    }
  } catch {
    // The parent may be unreadable, and Windows flushes no directory. A broken disk also fails the first write.
  }
}

function isWritable(path: string): boolean {
  try {
    accessSync(path, constants.W_OK | constants.X_OK)
    return true
  } catch (error) {
    // Another owner would not help on a read-only file system, so this cause is reported.
    if (errorCodeOf(error) === 'EROFS') throw error
    return false
  }
}

function checkExistingDirectory(path: string, program: DirectoryOwnerKind, Refusal: DirectoryErrorClass): void {
  const stat = statDataDirectory(path, Refusal)
  if (!stat.isDirectory())
    throw new Refusal('DATA_DIRECTORY_UNWRITABLE', `${path} is not a directory; choose another place`)
  const user = process.getuid?.()
  // A mounted volume that root owns is accepted if this user has write access through the volume's group.
  const isVolume = stat.uid === 0 && isWritable(path)
  if (user !== undefined && stat.uid !== user && !isVolume) {
    throw new Refusal(
      'DATA_DIRECTORY_FOREIGN',
      `${path} belongs to user ${stat.uid}; run as that user, or choose another directory`,
    )
  }
  // Write access is checked early. Otherwise a join token could be consumed, or a cluster could be created, although
  // the keys cannot be saved.
  accessSync(path, constants.W_OK | constants.X_OK)
  if (user !== undefined) secureExistingDirectory(path, program, user, Refusal)
}

function refuseUnfitPlace(path: string, program: DirectoryOwnerKind, Refusal: DirectoryErrorClass): void {
  // `resolveDataDirectory` may have chosen a subdirectory of the application's directory.
  const directory = basename(path) === PRIVATE_SUBDIRECTORY_NAME ? dirname(path) : path
  const problem = describeUnfitPlace(directory, program === 'identity' || program === 'node')
  if (problem !== null) throw new Refusal('DATA_DIRECTORY_MISSING', problem)
}

/**
 * Ensures that `path` is a directory in which no other user can read keys, or a link to such a directory. Missing
 * directories in the path are created.
 *
 * @param givenPath - The path as the application has given it, if the caller has made `path` absolute.
 * @param stateFile - The file that shows that the state exists. By default, each file of this kind of program does.
 * @returns a function to call if the start fails. It removes the directories that this call created, if they are still
 * empty.
 */
export function prepareDataDirectory(
  path: string,
  program: DirectoryOwnerKind,
  Refusal: DirectoryErrorClass,
  givenPath: string = path,
  stateFile?: string,
): () => void {
  refuseUnfitPlace(givenPath, program, Refusal)
  const isStateFile = (name: string): boolean =>
    stateFile === undefined ? isDataFileOf(program, name) : name === stateFile
  try {
    checkProgramViews(path, isStateFile, Refusal)
    const created = createDirectory(path)
    for (const directory of created) syncParent(directory)
    // A directory that this call has created is private already. Only one that existed needs the checks.
    if (created[0] !== path) checkExistingDirectory(path, program, Refusal)
    warnOfReplacedFolder(path)
    return () => {
      try {
        for (const directory of created) rmdirSync(directory)
      } catch {
        // The directory is no longer empty, so it stays.
      }
    }
  } catch (error) {
    throw translateFileSystemError(error, path, Refusal)
  }
}
