// Decides whether an existing directory may hold keys. It refuses the files of other users, and restricts permissions
// that are too open.

import { chmodSync, lstatSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { ErrorClass } from '@leastwise/base/errors/coded-errors.ts'
import { warnOfPermissions } from './file-rules.ts'
import { tightenPermissions, tightenPermissionsRecursively } from './tighten.ts'

// The table says what a start does with each kind of directory and key file. This file has the rules for existing
// directories. `fsGroup`, `emptyDir` and `..data` belong to the volumes of Kubernetes.

/** The error class of a package that keeps its state in a data directory. */
export type DirectoryErrorClass = ErrorClass<
  | 'DATA_DIRECTORY_FOREIGN'
  | 'DATA_DIRECTORY_MISSING'
  | 'DATA_DIRECTORY_OPEN'
  | 'DATA_DIRECTORY_UNWRITABLE'
  | 'DISK_FULL'
>

/** The kind of program that stores its state in a data directory. */
export type DirectoryOwnerKind = 'block' | 'identity' | 'journal' | 'manager' | 'node'

const BLOCK_FILE_PATTERN = /^\.?(ca|identity|secrets|tokens)\.(state|key|evictions|sock)(\..+)?$/

/**
 * The file names that each kind of program creates in its directory. Other files in the directory are never changed.
 */
const DATA_FILE_PATTERNS_BY_OWNER: Readonly<Record<DirectoryOwnerKind, RegExp>> = {
  block: BLOCK_FILE_PATTERN,
  identity: BLOCK_FILE_PATTERN,
  journal: /^(log|keys|keys\.tmp.*|creating)$/,
  manager: /^(state|founding|operator\.sock)$/,
  node: /^(\.?((node|joining|recovery)\.key|evictions|(managers|trust)\.json|tasks\.jsonl|trust-begun|last-proof)(\..+)?|tasks|(worker|run-[\da-f-]+)\.sock)$/,
}

/**
 * A directory that contains only these names counts as empty. They are the entries of a new volume and the temporary
 * files of a lock.
 */
const IGNORED_NAME_PATTERN = /^(lost\+found|\.gitkeep|\.keep|\.[\da-f]{8})$/

export const PRIVATE_SUBDIRECTORY_NAME = '.leastwise-data'
const OWNER_BITS = 0o700
const GROUP_AND_OTHERS_BITS = 0o077
const GROUP_WRITE_BIT = 0o020
const OTHERS_WRITE_BIT = 0o002

const listNonIgnoredFileNames = (path: string): readonly string[] =>
  readdirSync(path).filter((name) => !IGNORED_NAME_PATTERN.test(name))

export const isDataFileOf = (program: DirectoryOwnerKind, name: string): boolean =>
  DATA_FILE_PATTERNS_BY_OWNER[program].test(name)

const isDataFileOfAnyProgram = (name: string): boolean =>
  Object.values(DATA_FILE_PATTERNS_BY_OWNER).some((pattern) => pattern.test(name))

/**
 * Returns the directory in which the state is stored. This is normally `path`. A subdirectory is used if `path` is
 * empty, owned by root and writable by all users, such as a Kubernetes `emptyDir`. The current user cannot change the
 * permissions of such a directory.
 */
export function resolveDataDirectory(path: string): string {
  const user = process.geteuid?.()
  if (user === undefined) return path
  try {
    const names = listNonIgnoredFileNames(path)
    const { uid, mode } = statSync(path)
    const isOpenVolume = uid === 0 && user !== 0 && (mode & OTHERS_WRITE_BIT) !== 0 && names.length === 0
    // If the directory already holds state, a subdirectory is never used in its place, because another user may have
    // created that subdirectory.
    const hasState = names.some(isDataFileOfAnyProgram)
    const usesSubdirectory = isOpenVolume || (names.includes(PRIVATE_SUBDIRECTORY_NAME) && !hasState)
    return usesSubdirectory ? join(path, PRIVATE_SUBDIRECTORY_NAME) : path
  } catch {
    // If the directory cannot be read, `path` is returned unchanged. The caller creates the directory, or reports why
    // it cannot be used.
    return path
  }
}

/**
 * Refuses a file that belongs to a user other than this user or root. Another user may have created the file while the
 * directory was writable for others.
 */
function checkFileOwner(path: string, user: number, Refusal: DirectoryErrorClass): void {
  const owner = lstatSync(path, { throwIfNoEntry: false })?.uid ?? user
  if (owner !== user && owner !== 0)
    throw new Refusal(
      'DATA_DIRECTORY_FOREIGN',
      `${path} belongs to user ${owner}; run as that user, or choose another directory`,
    )
}

/** This bit marks a directory such as /tmp, which other users need. So no message advises `chmod 700` for it. */
const STICKY_BIT = 0o1000

/**
 * Prepares an existing directory for storing keys. The directory belongs to this user or to root. The function
 * restricts the permissions of the program's own files. It also restricts the directory's permissions if the directory
 * contains no other files. It warns if other users can still access the directory.
 *
 * @throws `DATA_DIRECTORY_OPEN` if the directory is not empty and all users can write to it.
 */
export function secureExistingDirectory(
  path: string,
  program: DirectoryOwnerKind,
  user: number,
  Refusal: DirectoryErrorClass,
): void {
  const isOwn = (name: string): boolean => isDataFileOf(program, name)
  // The file names are read before the directory's mode. Between the two reads, another process may restrict the
  // permissions and then add files. In the opposite order, the directory would then seem both writable for all users
  // and not empty.
  const names = listNonIgnoredFileNames(path)
  const { uid, mode } = statSync(path)
  if ((mode & OTHERS_WRITE_BIT) !== 0 && (names.length > 0 || uid !== user))
    throw new Refusal(
      'DATA_DIRECTORY_OPEN',
      `every user of this machine can write to ${path}, and may have changed its files; ${(mode & STICKY_BIT) === 0 ? 'check them and run chmod 700 on it, or ' : ''}choose a new directory`,
    )

  const isOpenToOthers = (mode & GROUP_AND_OTHERS_BITS) !== 0
  const isWritableByOthers = (mode & (GROUP_WRITE_BIT | OTHERS_WRITE_BIT)) !== 0
  const shouldTighten = isOpenToOthers && uid === user && names.every(isOwn)
  const listOwnFiles = (): readonly string[] => listNonIgnoredFileNames(path).filter(isOwn)
  const checkOwners = (): void => {
    if (isWritableByOthers) for (const name of listOwnFiles()) checkFileOwner(join(path, name), user, Refusal)
  }
  // The owners are checked before and after the `chmod`. The first check ensures that a refused directory is not
  // changed. The second check finds files that were added in between.
  checkOwners()
  if (shouldTighten) chmodSync(path, mode & OWNER_BITS)
  checkOwners()

  for (const name of listOwnFiles()) {
    const entry = join(path, name)
    // The permissions below `tasks` are not changed, because each task has chosen the modes of its files.
    if (name === 'tasks') tightenPermissions(entry)
    else tightenPermissionsRecursively(entry)
  }

  const staysOpen = isOpenToOthers && !shouldTighten
  if (!staysOpen) return
  const risk = (mode & GROUP_WRITE_BIT) === 0 ? 'other users can list' : 'the members of its group can delete or rename'
  warnOfPermissions(
    `${risk} the files in ${path}, but cannot read the keys there; to prevent that, use a subdirectory of it`,
  )
}
