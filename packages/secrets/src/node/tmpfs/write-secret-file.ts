// Creates secret files and their directories. Each is new and private at first. A file has its final owner and mode
// before it gets its value, and an existing file or link is never written to.

import {
  chmodSync,
  closeSync,
  constants,
  fchmodSync,
  fchownSync,
  lstatSync,
  mkdirSync,
  openSync,
  renameSync,
  writeSync,
} from 'node:fs'
import { SecretsError } from '../../errors.ts'
import type { FileOwner, SecretFile } from '../../ports.ts'
import { systemCode } from '../system-error.ts'
import { whileOpen } from './anchor.ts'
import { writeInTurns } from './in-turns.ts'

/** The id that tells chown(2) to leave the owner or group unchanged. */
const UNCHANGED = -1

/**
 * Sets the owner and group of an open file or directory.
 *
 * @throws {@link SecretsError} `OWNER_REFUSED` if this process is not allowed to.
 */
export function giveTo(descriptor: number, { uid, gid }: FileOwner): void {
  if (uid === null && gid === null) return
  try {
    fchownSync(descriptor, uid ?? UNCHANGED, gid ?? UNCHANGED)
  } catch (error) {
    const code = systemCode(error)
    if (code !== 'EPERM' && code !== 'EINVAL') throw error
    throw new SecretsError(
      'OWNER_REFUSED',
      'a file cannot be given to the user or group that its reference names; run the worker as root, or leave uid and gid out',
      { cause: error },
    )
  }
}

/** Creates a private directory, calls `fill` with a path to it, and then sets its owner and mode. */
export async function makeDirectory(
  path: string,
  owner: FileOwner,
  fill: (anchor: string) => Promise<void>,
): Promise<void> {
  mkdirSync(path, 0o700)
  await whileOpen(path, async (anchor, descriptor) => {
    await fill(anchor)
    giveTo(descriptor, owner)
    fchmodSync(descriptor, owner.mode)
  })
}

/** Renames a read-only directory. macOS can refuse that, so there it is writable for a moment. */
export function renameDirectory(from: string, to: string): void {
  if (process.platform === 'linux') {
    renameSync(from, to)
    return
  }
  const { mode } = lstatSync(from)
  chmodSync(from, mode | constants.S_IWUSR)
  renameSync(from, to)
  chmodSync(to, mode)
}

/**
 * Creates one secret file. It sets the owner and mode before it writes the value.
 *
 * @param finalPath - The file is moved there when it has its owner and mode, and is still empty. So a task never sees
 *   the file with another owner, and the value is never outside the task's directory.
 */
export function writeSecretFile(
  directory: string,
  file: SecretFile,
  name: string = file.name,
  finalPath?: string,
): void {
  const descriptor = openSync(
    `${directory}/${name}`,
    constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | constants.O_NOFOLLOW,
    0o600,
  )
  try {
    giveTo(descriptor, file)
    // Set the mode explicitly, because the umask applies to the mode that `open` gets.
    fchmodSync(descriptor, file.mode)
    if (finalPath !== undefined) renameSync(`${directory}/${name}`, finalPath)
    file.value.expose((bytes) => {
      for (let at = 0; at < bytes.length;) at += writeSync(descriptor, bytes, at)
    })
  } finally {
    closeSync(descriptor)
  }
}

/** Creates secret files in a directory. `mayGoOn` is that of `inTurns`. */
export async function writeFiles(directory: string, files: readonly SecretFile[], mayGoOn: () => void): Promise<void> {
  await writeInTurns(files, mayGoOn, (file) => writeSecretFile(directory, file))
}
