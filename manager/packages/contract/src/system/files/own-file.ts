import { closeSync, fsyncSync, openSync, type Stats, statSync, writeSync } from 'node:fs'
import { hasModeBits, isWindows } from '@leastwise/base/node/platform.ts'
import { ClusterError, errorCodeOf } from '../../errors.ts'
import { acceptKeyModeSetByMount, restrictKeyPermissionsInVolume } from '../volumes/mounted-key.ts'
import { readUnlessLarger } from './read-file.ts'

/**
 * Whether a user other than the owner can access a key file. If root owns the file and this process is not root, the
 * group may read it, because Kubernetes mounts secrets that way.
 */
function isAccessibleToOtherUsers({ mode, uid }: Stats): boolean {
  const handed = uid === 0 && process.getuid?.() !== 0
  return hasModeBits({ mode }, handed ? 0o037 : 0o077)
}

/**
 * Reads a key file.
 *
 * @param refuse - Creates the error for a problem with the file.
 */
export function readPrivateFile(
  path: string,
  maxBytes: number,
  refuse: (problem: string, options?: ErrorOptions) => ClusterError,
  unreadable = 'cannot be read',
): Uint8Array {
  try {
    if (isAccessibleToOtherUsers(statSync(path))) restrictKeyPermissionsInVolume(path)
    const stat = statSync(path)
    if (isAccessibleToOtherUsers(stat) && !acceptKeyModeSetByMount(path, `the key file ${path}`))
      throw refuse('can be read by others; run chmod 600 on it')
    const bytes = readUnlessLarger(path, maxBytes)
    if (bytes === null) throw refuse(`is too large, because the limit is ${maxBytes} bytes; name the right one`)
    return bytes
  } catch (cause) {
    throw cause instanceof ClusterError ? cause : refuse(unreadable, { cause })
  }
}

export function syncDirectory(path: string): void {
  if (isWindows()) return
  const directory = openSync(path, 'r')
  try {
    fsyncSync(directory)
  } finally {
    closeSync(directory)
  }
}

/**
 * Writes a new file that only its owner can read. The content is durable when the call returns. To make the directory
 * entry durable too, call {@link syncDirectory}.
 *
 * @param refuse - Creates the error for a file that exists already or cannot be created.
 */
export function writePrivateFile(
  path: string,
  text: string,
  refuse: (isThere: boolean, options: ErrorOptions) => ClusterError,
): void {
  let file: number
  try {
    file = openSync(path, 'wx', 0o600)
  } catch (cause) {
    throw refuse(errorCodeOf(cause) === 'EEXIST', { cause })
  }
  try {
    writeSync(file, text)
    fsyncSync(file)
  } finally {
    closeSync(file)
  }
}
