import { randomBytes } from 'node:crypto'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { translateFileSystemError } from '@leastwise/contract'

/** Enough for the records of a new copy and of the former version. */
const SPARE_BYTES = 64 * 1024

/**
 * Writes a file to a worker's data directory, and removes it. Unlike the free space, a write also shows a quota and a
 * read-only disk.
 */
export async function checkDiskSpace(dataDirectory: string): Promise<void> {
  const path = join(dataDirectory, 'space-check')
  try {
    await writeFile(path, randomBytes(SPARE_BYTES), { mode: 0o600 })
  } catch (error) {
    throw translateFileSystemError(error, dataDirectory)
  } finally {
    await rm(path, { force: true }).catch(() => undefined)
  }
}
