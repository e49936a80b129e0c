// Takes the group's permissions away from our own files, where a volume has granted them.

import { closeSync, constants, fchmodSync, fstatSync, lstatSync, openSync, readdirSync, type Stats } from 'node:fs'
import { join } from 'node:path'
import { errorCodeOf } from '@leastwise/base/errors/coded-errors.ts'

const OWNER_BITS = 0o700
const GROUP_BITS = 0o070
const OTHERS_BITS = 0o007
const OTHERS_WRITE_BIT = 0o002

/**
 * Whether the group's permissions should be removed. Returns false for a file that other users can access, and for a
 * directory that other users can write. Such a mode is left unchanged, so that a later check refuses the path.
 */
function hasExcessGroupPermissions(found: Stats): boolean {
  if (found.uid !== process.geteuid?.() || (found.mode & GROUP_BITS) === 0) return false
  if (found.isDirectory()) return (found.mode & OTHERS_WRITE_BIT) === 0
  return found.isFile() && (found.mode & OTHERS_BITS) === 0
}

/**
 * Removes the group's access from a file or directory of this user. Kubernetes grants that access to everything in a
 * volume with `fsGroup`, each time it mounts the volume. A symbolic link is not followed.
 */
export function tightenPermissions(path: string): void {
  if (!hasExcessGroupPermissions(lstatSync(path))) return
  // The path may be replaced after that check. So the check is repeated on the open file, and only that one is changed.
  const descriptor = openSync(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
  try {
    const opened = fstatSync(descriptor)
    if (hasExcessGroupPermissions(opened)) fchmodSync(descriptor, opened.mode & OWNER_BITS)
  } finally {
    closeSync(descriptor)
  }
}

/** Applies {@link tightenPermissions} to a path and to everything below it. */
export function tightenPermissionsRecursively(path: string): void {
  try {
    tightenPermissions(path)
    const found = lstatSync(path)
    if (!found.isDirectory() || found.uid !== process.geteuid?.()) return
    for (const name of readdirSync(path)) tightenPermissionsRecursively(join(path, name))
  } catch (error) {
    // A missing file is ignored, because a process that still runs in the directory may remove files meanwhile.
    if (errorCodeOf(error) !== 'ENOENT') throw error
  }
}
