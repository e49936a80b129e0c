// Compares the files on the tmpfs with the expected files. A task or a system clean-up job may have changed them.

import { timingSafeEqual } from 'node:crypto'
import { closeSync, constants, fstatSync, lstatSync, openSync, readdirSync, readSync } from 'node:fs'
import { join } from 'node:path'
import { inSlices } from '@leastwise/base/node/in-slices.ts'
import type { SecretFile } from '../../ports.ts'
import { OPEN_FOR_READING } from './anchor.ts'

/** Whether the path is a directory that this process's user owns. Another user can create a removed path again. */
export function isOwnDirectory(path: string): boolean {
  try {
    const stats = lstatSync(path)
    return stats.isDirectory() && stats.uid === process.geteuid?.()
  } catch {
    return false
  }
}

/**
 * Whether a file has the expected mode and value. It throws if the file cannot be opened. The calls are synchronous,
 * because a worker checks all its files every ten seconds, and on a tmpfs the thread pool would cost much more.
 */
export function isInPlace(directory: string, { name, value, mode }: SecretFile): boolean {
  const descriptor = openSync(join(directory, name), OPEN_FOR_READING)
  const fileBytes = new Uint8Array(value.sizeBytes)
  try {
    const stats = fstatSync(descriptor)
    if (stats.size !== fileBytes.length || stats.mode !== (constants.S_IFREG | mode)) return false
    readSync(descriptor, fileBytes, 0, fileBytes.length, 0)
    return value.expose((wantedBytes) => timingSafeEqual(wantedBytes, fileBytes))
  } finally {
    fileBytes.fill(0)
    closeSync(descriptor)
  }
}

/** Whether a directory has these files with their values and modes, and no others. A file that cannot be read differs. */
export async function holdsExactly(directory: string, files: readonly SecretFile[]): Promise<boolean> {
  try {
    if (readdirSync(directory).length !== files.length) return false
    let areAllInPlace = true
    await inSlices(files, (file) => {
      areAllInPlace &&= isInPlace(directory, file)
    })
    return areAllInPlace
  } catch {
    return false
  }
}
