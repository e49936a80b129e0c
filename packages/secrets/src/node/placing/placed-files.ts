import { constants, lstatSync } from 'node:fs'
import { open, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { equalBytes } from '@leastwise/base'
import type { SecretFile } from '../../secret-file.ts'

// Compares the files on the tmpfs with the expected files. A task or a system clean-up job may have changed them.

/** Whether the path is a directory that this process's user owns. Another user can create a removed path again. */
export function isOwnDirectory(path: string): boolean {
  try {
    const found = lstatSync(path)
    return found.isDirectory() && found.uid === process.geteuid?.()
  } catch {
    return false
  }
}

async function isInPlace(directory: string, { name, value, mode }: SecretFile): Promise<boolean> {
  const file = await open(join(directory, name), constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
  const found = new Uint8Array(value.sizeBytes)
  try {
    const stats = await file.stat()
    if (stats.size !== found.length || stats.mode !== (constants.S_IFREG | mode)) return false
    await file.read(found, 0, found.length, 0)
    return value.expose((wanted) => equalBytes(wanted, found))
  } finally {
    found.fill(0)
    await file.close()
  }
}

/** Whether a directory has these files with their values and modes, and no others. A file that cannot be read differs. */
export async function holdsExactly(directory: string, files: readonly SecretFile[]): Promise<boolean> {
  try {
    if ((await readdir(directory)).length !== files.length) return false
    for (const file of files) if (!(await isInPlace(directory, file))) return false
    return true
  } catch {
    return false
  }
}
