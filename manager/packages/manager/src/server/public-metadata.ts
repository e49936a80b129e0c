import { constants, existsSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { join } from 'node:path'
import { ClusterError, errorCodeOf } from '@leastwise/contract'
import { METADATA_FILE_NAME_PATTERN } from '@leastwise/operator/publication-form'
import type { MetadataPort } from '@leastwise/swarm'

export const CHUNK_BYTES = 64 * 1024

async function openFileOrNull(path: string): Promise<FileHandle | null> {
  try {
    // `O_NONBLOCK` keeps the call from blocking if the path is a pipe.
    return await open(path, constants.O_RDONLY | constants.O_NONBLOCK)
  } catch (error) {
    if (errorCodeOf(error) === 'ENOENT') return null
    throw error
  }
}

/**
 * Serves nodes the metadata that the operators have signed. Each request reads the current file from the directory.
 *
 * @param directory - The operators' directory `trust/public`, or a copy of it.
 * @throws ClusterError `USAGE` if `directory` is any other directory.
 */
export function createMetadataPort(directory: string): MetadataPort {
  if (!existsSync(join(directory, 'root.json')))
    throw new ClusterError(
      'USAGE',
      'the directory for what operators have signed has no root.json; name their trust/public, or a copy of it',
    )
  return {
    read: async function* (name) {
      const file = METADATA_FILE_NAME_PATTERN.test(name) ? await openFileOrNull(join(directory, name)) : null
      if (file === null) return
      // This code uses `try` and `finally`, because `using` cannot close a file handle under Jest and Yarn's
      // Plug'n'Play.
      try {
        if (!(await file.stat()).isFile()) return
        for (;;) {
          const part = new Uint8Array(CHUNK_BYTES)
          const { bytesRead } = await file.read(part, 0, CHUNK_BYTES, null)
          if (bytesRead === 0) return
          yield part.subarray(0, bytesRead)
        }
      } finally {
        await file.close()
      }
    },
  }
}
