// A path can be replaced between its check and its use. So secret files are reached through an anchor: a path that
// names the open descriptor of a verified directory. A subdirectory must be on the same file system as its parent.

import { closeSync, constants, fstatSync, openSync, readlinkSync, type Stats, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { hasProcFile } from '@leastwise/base/node/platform.ts'
import { SecretsError } from '../../errors.ts'

/** The flags of open(2) for a directory. They refuse a symbolic link. */
export const OPEN_DIRECTORY: number = constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW
/** The flags of open(2) for reading a file. If it was replaced by a link or a pipe, they neither follow nor block. */
export const OPEN_FOR_READING: number = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK

/** The path `/proc/PID/fd` of this process. It is resolved at the first use, so that an import reads no file. */
let descriptorDirectory: string | null | undefined

/**
 * Returns a path below `/proc` that refers to an open directory, even if the directory is renamed or replaced. On
 * systems other than Linux, it returns `path`.
 */
export function anchorOf(descriptor: number, path: string): string {
  // The kernel resolves a path with the pid faster than a path with the link `self`.
  descriptorDirectory ??= hasProcFile('/proc/self/fd') ? `/proc/${readlinkSync('/proc/self')}/fd` : null
  return descriptorDirectory === null ? path : `${descriptorDirectory}/${descriptor}`
}

/**
 * Checks that a file is on the expected device. Another file system that is mounted there may be a disk, and must not
 * be wiped.
 *
 * @param device - The device of the file system that was verified to be in memory.
 * @throws {@link SecretsError} `MOUNT_FAILED`
 */
export function checkDevice({ dev }: Pick<Stats, 'dev'>, device: number): void {
  if (dev === device) return
  throw new SecretsError(
    'MOUNT_FAILED',
    'another file system is mounted in the directory for secrets; unmount it, so that they stay in memory',
  )
}

/** Returns the device number of the parent directory of `path`. */
export const deviceAbove = (path: string): number => statSync(dirname(path)).dev

/**
 * Opens a subdirectory of a verified directory, without following a symbolic link. Returns the file descriptor.
 *
 * @throws {@link SecretsError} `MOUNT_FAILED` when another file system is mounted there.
 */
export function openInside(path: string): number {
  const descriptor = openSync(path, OPEN_DIRECTORY)
  try {
    checkDevice(fstatSync(descriptor), deviceAbove(path))
    return descriptor
  } catch (error) {
    closeSync(descriptor)
    throw error
  }
}

/**
 * Keeps a directory open while `use` runs. `use` gets a path through the open descriptor, so it works on the same
 * directory even if that is renamed.
 */
export async function whileOpen(
  path: string,
  use: (anchor: string, descriptor: number) => Promise<void>,
): Promise<void> {
  const descriptor = openInside(path)
  try {
    await use(anchorOf(descriptor, path), descriptor)
  } finally {
    closeSync(descriptor)
  }
}
