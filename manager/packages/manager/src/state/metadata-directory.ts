import { readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { METADATA_FILE_NAME_PATTERN } from '@leastwise/operator/publication-form'

/** The size of the largest file that a node accepts. */
const MAX_FILE_BYTES = 16 * 1024 * 1024

/** Reads a file of signed metadata from the directory of the option `trustPublic`. Returns null if that fails. */
export function readMetadataFile(directory: string, name: string): Uint8Array | null {
  if (!METADATA_FILE_NAME_PATTERN.test(name)) return null
  try {
    const found = statSync(join(directory, name))
    return found.isFile() && found.size <= MAX_FILE_BYTES ? readFileSync(join(directory, name)) : null
  } catch {
    return null
  }
}
