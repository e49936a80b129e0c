import { realpathSync } from 'node:fs'
import { dirname, relative } from 'node:path'
import { ClusterError } from '@leastwise/contract'
import { isFileOpenToOtherUsers } from '@leastwise/contract/read-file'

/** Matches system directories that task programs need. These directories cannot be hidden from tasks. */
const SYSTEM_DIRECTORY_PATTERN = /^\/(?:bin|dev|dev\/shm|etc|home|lib|lib64|opt|run|sbin|tmp|usr|var|var\/tmp)?$/

const unusableJwtFileError = (problem: string): ClusterError =>
  new ClusterError('JOIN_JWT_UNUSABLE', `the JWT file ${problem}`)

const isPathWithinDirectory = (path: string, directory: string): boolean =>
  !/^\.\.(?:[/\\]|$)/.test(relative(directory, path))

function realPathOrNull(path: string): string | null {
  try {
    return realpathSync(path)
  } catch {
    return null
  }
}

/**
 * Returns the directories to hide from tasks: the directory of the JWT file and, if the file is a link, the directory
 * of the link's target. Hiding only the file is not enough, because the platform replaces the file.
 *
 * @param needed - The directories that tasks use.
 * @param hidden - A directory that is hidden already.
 * @throws ClusterError `JOIN_JWT_UNUSABLE` if a directory to hide is needed by tasks.
 */
export function listJwtDirectoriesToHide(path: string, needed: readonly string[], hidden?: string): readonly string[] {
  const target = realPathOrNull(path)
  const directories: string[] = []
  for (const directory of [realPathOrNull(dirname(path)), target === null ? null : dirname(target)]) {
    if (
      directory === null ||
      [hidden, ...directories].some((one) => one !== undefined && isPathWithinDirectory(directory, one))
    )
      continue
    if (
      SYSTEM_DIRECTORY_PATTERN.test(directory) ||
      needed.some((one) => isPathWithinDirectory(realPathOrNull(one) ?? one, directory))
    )
      throw unusableJwtFileError(
        'is in a directory that cannot be hidden from tasks; put it into a directory of its own',
      )
    directories.push(directory)
  }
  return directories
}

/**
 * Checks that a task that runs as a separate user cannot read the JWT file. This check is for machines that cannot hide
 * directories from tasks.
 *
 * @throws ClusterError `JOIN_JWT_UNUSABLE`
 */
export function checkJwtFileIsPrivate(path: string): void {
  const real = realPathOrNull(path)
  if (real === null || !isFileOpenToOtherUsers(real)) return
  throw unusableJwtFileError(
    'can be read by the task, and this machine cannot hide it; give it the mode 0600 (in Kubernetes: defaultMode: 0600 on the projected volume)',
  )
}
