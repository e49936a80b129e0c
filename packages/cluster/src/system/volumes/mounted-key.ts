import { accessSync, constants, realpathSync, statSync } from 'node:fs'
import { dirname, sep } from 'node:path'
import { codeOf } from '../../errors.ts'
import { hasStrictFileRules, warnOfPermissions } from './file-rules.ts'
import { tighten } from './tighten.ts'

const SETGID = 0o2000
const OTHERS_WRITE = 0o002

function isOnReadOnlyMount(file: string): boolean {
  try {
    accessSync(file, constants.W_OK)
    return false
  } catch (error) {
    return codeOf(error) === 'EROFS'
  }
}

/** Kubernetes keeps the files of a secret in a directory such as `..2026_01_31_12_00_00.1`, to which `..data` links. */
const isProjected = (file: string): boolean => file.split(sep).some((part) => /^\.\.(data$|\d{4}_)/.test(part))

/**
 * Accepts a key file whose permissions are too wide but were set by its mount, and emits a warning. A file that all
 * users can write is never accepted.
 *
 * @param name - What the file is called in the warning.
 */
export function acceptMountedKey(path: string, name: string): boolean {
  if (hasStrictFileRules()) return false
  const file = realpathSync(path)
  const { mode, uid } = statSync(file)
  if ((mode & OTHERS_WRITE) !== 0 || (uid !== 0 && uid !== process.geteuid?.())) return false
  if (!isProjected(file) && !isOnReadOnlyMount(file)) return false
  warnOfPermissions(
    `other users can read ${name}, which is on a read-only mount; for a secret of Kubernetes set defaultMode: 0400`,
  )
  return true
}

/**
 * Reduces the permissions of this user's key file in a Kubernetes volume with `fsGroup`. In such a volume, files
 * inherit the group of their directory.
 */
export function tightenKeyInVolume(path: string): void {
  if (hasStrictFileRules()) return
  const file = realpathSync(path)
  const directory = statSync(dirname(file))
  if ((directory.mode & SETGID) === 0 || statSync(file).gid !== directory.gid) return
  if (!isProjected(file) && !isOnReadOnlyMount(file)) tighten(file)
}
