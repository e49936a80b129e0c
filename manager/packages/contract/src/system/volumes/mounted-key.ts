import { accessSync, constants, realpathSync, statSync } from 'node:fs'
import { dirname, sep } from 'node:path'
import { warnOfPermissions } from '@leastwise/storage/directory/file-rules.ts'
import { tightenPermissions } from '@leastwise/storage/directory/tighten.ts'
import { errorCodeOf } from '../../errors.ts'

const SETGID_BIT = 0o2000
const OTHERS_WRITE_BIT = 0o002

function isOnReadOnlyMount(file: string): boolean {
  try {
    accessSync(file, constants.W_OK)
    return false
  } catch (error) {
    return errorCodeOf(error) === 'EROFS'
  }
}

/** Kubernetes keeps the files of a secret in a directory such as `..2026_01_31_12_00_00.1`, to which `..data` links. */
const isKubernetesProjectedFile = (file: string): boolean =>
  file.split(sep).some((part) => /^\.\.(data$|\d{4}_)/.test(part))

/**
 * Whether a key file is accepted although other users can read it. The file is accepted, with a warning, if a
 * Kubernetes volume or a read-only mount has set its permissions. A file that all users can write is never accepted.
 *
 * @param name - What the file is called in the warning.
 */
export function acceptKeyModeSetByMount(path: string, name: string): boolean {
  const file = realpathSync(path)
  const { mode, uid } = statSync(file)
  if ((mode & OTHERS_WRITE_BIT) !== 0 || (uid !== 0 && uid !== process.geteuid?.())) return false
  if (!isKubernetesProjectedFile(file) && !isOnReadOnlyMount(file)) return false
  warnOfPermissions(
    `other users can read ${name}, which is on a read-only mount; for a secret of Kubernetes set defaultMode: 0400`,
  )
  return true
}

/**
 * Reduces the permissions of this user's key file in a Kubernetes volume with `fsGroup`. In such a volume, files
 * inherit the group of their directory.
 */
export function restrictKeyPermissionsInVolume(path: string): void {
  const file = realpathSync(path)
  const directory = statSync(dirname(file))
  if ((directory.mode & SETGID_BIT) === 0 || statSync(file).gid !== directory.gid) return
  if (!isKubernetesProjectedFile(file) && !isOnReadOnlyMount(file)) tightenPermissions(file)
}
