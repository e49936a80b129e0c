import { accessSync, constants, lstatSync, mkdirSync, realpathSync, rmdirSync, type Stats, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { ClusterError, codeOf } from '../errors.ts'

/** Whether a full disk is what is behind an error of a package. */
export function isFull(error: unknown): boolean {
  for (let at = error; at instanceof Error; at = at.cause) {
    const code = codeOf(at)
    if (code === 'ENOSPC' || code === 'EDQUOT' || code === 'DISK_FULL') return true
  }
  return false
}

/** A directory that is held open goes by its descriptor, which people cannot look into. */
function nameOf(path: string): string {
  if (!path.startsWith('/proc/self/fd/')) return path
  try {
    return realpathSync(path)
  } catch {
    return path
  }
}

/** Words for what the operating system said of a path; the cause is kept. */
export function describeSystemError(error: unknown, given: string): unknown {
  const path = nameOf(given)
  switch (isFull(error) ? 'ENOSPC' : codeOf(error)) {
    case 'ENOSPC':
    case 'EDQUOT':
      return new ClusterError('DISK_FULL', `the disk that holds ${path} is full; make room and start again`, {
        cause: error,
      })
    case 'EACCES':
    case 'EPERM':
    case 'EROFS':
      return new ClusterError(
        'DATA_DIRECTORY_UNWRITABLE',
        `${path} cannot be written by this user; choose another directory or change its owner`,
        { cause: error },
      )
    case 'ENOENT':
      return new ClusterError(
        'DATA_DIRECTORY_MISSING',
        `the directory ${dirname(path)} does not exist; create it first`,
        { cause: error },
      )
    case 'ENOTDIR':
    case 'EEXIST':
      return new ClusterError('DATA_DIRECTORY_UNWRITABLE', `${path} is not a directory; choose another place`, {
        cause: error,
      })
    case null:
    default:
      return error
  }
}

function statOf(path: string): Stats {
  const own = process.getuid?.()
  const link = lstatSync(path)
  // Whoever else may write beside it could lead us into any directory of ours.
  if (link.isSymbolicLink() && own !== undefined && link.uid !== 0 && link.uid !== own)
    throw new ClusterError(
      'DATA_DIRECTORY_FOREIGN',
      `${path} is a symbolic link of user ${link.uid}; give the directory itself`,
    )
  try {
    return statSync(path)
  } catch (error) {
    throw describeSystemError(error, path)
  }
}

/**
 * Makes sure that `path` is a directory which is ours alone, or a link to one, creating its last part when missing.
 *
 * @returns what takes a directory that was made here away again, as long as nothing is in it: for a start that is refused.
 */
export function prepareDataDirectory(path: string): () => void {
  try {
    mkdirSync(path, { mode: 0o700 })
    return () => {
      try {
        rmdirSync(path)
      } catch {
        // Something is in it by now, so it stays.
      }
    }
  } catch (error) {
    if (codeOf(error) !== 'EEXIST') throw describeSystemError(error, path)
  }
  const stat = statOf(path)
  if (!stat.isDirectory())
    throw new ClusterError('DATA_DIRECTORY_UNWRITABLE', `${path} is not a directory; choose another place`)
  if (process.getuid !== undefined && stat.uid !== process.getuid()) {
    throw new ClusterError(
      'DATA_DIRECTORY_FOREIGN',
      `${path} belongs to user ${stat.uid}; run as that user, or choose another directory`,
    )
  }
  if ((stat.mode & 0o077) !== 0) {
    throw new ClusterError('DATA_DIRECTORY_OPEN', `other users can enter the directory ${path}; run chmod 700 on it`)
  }
  try {
    // Before a token is spent or a cluster is made whose keys cannot be kept.
    accessSync(path, constants.W_OK | constants.X_OK)
  } catch (error) {
    throw describeSystemError(error, path)
  }
  return () => undefined
}
