import { closeSync, constants, fstatSync, openSync, readlinkSync, type Stats, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { hasProcFile } from '@leastwise/base/node'
import { SecretsError } from '../errors.ts'

/** The directory of this process's open files. It is found at the first use, so that an import reads no file. */
let descriptors: string | null | undefined

/** A path to an open directory that stays with it whatever becomes of its name. Outside of Linux there is only the name. */
export function anchorOf(descriptor: number, path: string): string {
  // The kernel resolves the number of the process faster than the link `self`.
  descriptors ??= hasProcFile('/proc/self/fd') ? `/proc/${readlinkSync('/proc/self')}/fd` : null
  return descriptors === null ? path : `${descriptors}/${descriptor}`
}

/**
 * Refuses what another file system was mounted on: that may be a disk, and is not ours to wipe.
 *
 * @param device - Of the file system that was proven.
 * @throws {@link SecretsError} `MOUNT_FAILED`
 */
export function checkDevice({ dev }: Pick<Stats, 'dev'>, device: number): void {
  if (dev === device) return
  throw new SecretsError(
    'MOUNT_FAILED',
    'another file system is mounted where secrets lie; unmount it, so that they stay in memory',
  )
}

/** The device of the directory in which a path lies. */
export const deviceAbove = (path: string): number => statSync(dirname(path)).dev

/**
 * Opens a directory in one that was proven. No link is followed.
 *
 * @throws {@link SecretsError} `MOUNT_FAILED` when another file system is mounted there.
 */
export function openInside(path: string): number {
  const descriptor = openSync(path, constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW)
  try {
    checkDevice(fstatSync(descriptor), deviceAbove(path))
    return descriptor
  } catch (error) {
    closeSync(descriptor)
    throw error
  }
}
