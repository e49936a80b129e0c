import { closeSync, fstatSync, openSync, readSync, realpathSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { ClusterError, errorCodeOf } from '../../errors.ts'
import { acceptKeyModeSetByMount } from '../volumes/mounted-key.ts'
import { decodeTextFile } from './typed-text.ts'

/** The default size limit for a file that is read. PEM files and keys are far smaller. */
const DEFAULT_MAX_FILE_BYTES = 64 * 1024

const READ_ERROR_TEXTS: Readonly<Record<string, string>> = {
  ENOENT: 'does not exist',
  EACCES: 'may not be read by this user',
  EISDIR: 'is a directory',
}

/** Says why the operating system could not read a file. */
export const describeReadError = (cause: unknown): string =>
  READ_ERROR_TEXTS[errorCodeOf(cause) ?? ''] ?? 'cannot be read'

/** The first buffer for a file of unknown size, such as a pipe. */
const FIRST_BUFFER_BYTES = 4096

/** Reads the first `maxBytes` of a file, a pipe or a device. */
export function readBeginning(path: string, maxBytes: number): Buffer {
  const file = openSync(path, 'r')
  try {
    let bytes = Buffer.alloc(Math.min(maxBytes, Math.max(FIRST_BUFFER_BYTES, fstatSync(file).size + 1)))
    for (let size = 0; ;) {
      const count = readSync(file, bytes, size, bytes.length - size, null)
      size += count
      if (count === 0 || size === maxBytes) return bytes.subarray(0, size)
      if (size < bytes.length) continue
      const full = bytes
      bytes = Buffer.alloc(Math.min(maxBytes, 2 * size))
      bytes.set(full)
      full.fill(0)
    }
  } finally {
    closeSync(file)
  }
}

/** Reads a whole file. Returns null if it has more than `maxBytes`. A regular file is then not read at all. */
export function readUnlessLarger(path: string, maxBytes: number): Uint8Array | null {
  const found = statSync(path)
  const bytes = found.isFile() && found.size > maxBytes ? null : readBeginning(path, maxBytes + 1)
  return bytes === null || bytes.length > maxBytes ? null : bytes
}

/**
 * Reads a file of at most `maxBytes`.
 *
 * @param name - What the file is called in error messages.
 */
export function readLimitedFile(path: string, name: string, maxBytes: number = DEFAULT_MAX_FILE_BYTES): Uint8Array {
  let bytes: Uint8Array | null
  try {
    bytes = readUnlessLarger(path, maxBytes)
  } catch (cause) {
    throw new ClusterError('USAGE', `${name} ${describeReadError(cause)}; name another one`, { cause })
  }
  if (bytes !== null) return bytes
  throw new ClusterError('USAGE', `${name} is too large, because the limit is ${maxBytes} bytes; name the right one`)
}

const OTHERS_READ_OR_WRITE_BITS = 0o006
const OTHERS_EXECUTE_BIT = 0o001

/**
 * Whether users other than the owner and the group can access a file. This depends on the file's mode and on the modes
 * of all directories above it.
 */
export function isFileOpenToOtherUsers(path: string): boolean {
  // On systems without user ids, such as Windows, modes have no meaning.
  if (process.getuid === undefined) return false
  const file = realpathSync(path)
  const stat = statSync(file)
  if (!stat.isFile() || (stat.mode & OTHERS_READ_OR_WRITE_BITS) === 0) return false
  for (let at = dirname(file); ; at = dirname(at)) {
    if ((statSync(at).mode & OTHERS_EXECUTE_BIT) === 0) return false
    if (at === dirname(at)) return true
  }
}

/**
 * Like {@link readLimitedFile}, for a secret. A file that every user of the machine can read or change is refused,
 * unless the file is on a read-only mount.
 */
export function readSecretFile(path: string, name: string): Uint8Array {
  const content = readLimitedFile(path, name)
  if (!isFileOpenToOtherUsers(path) || acceptKeyModeSetByMount(path, name)) return content
  throw new ClusterError(
    'USAGE',
    `every user of this machine can read or change ${name}; run chmod 600 on it (for a secret of Kubernetes set defaultMode: 0400), and replace what is in it if others may have seen it`,
  )
}

/**
 * Reads a secret's file that has exactly one line.
 *
 * @param read - Reads the file. By default, a file that is open to all users is refused.
 */
export function readSecretLine(path: string, name: string, read: typeof readSecretFile = readSecretFile): string {
  const [line = '', ...more] = decodeTextFile(read(path, name), name)
    .split(/[\r\n]+/)
    .filter((each) => each.trim() !== '')
  if (more.length === 0) return line.trimEnd()
  throw new ClusterError('USAGE', `${name} has several lines; leave only the right one`)
}
