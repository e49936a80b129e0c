import { constants, existsSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { join } from 'node:path'
import type { MetadataPort } from '@leastwise/swarm'
import { ClusterError, codeOf } from '../../errors.ts'

const PART_BYTES = 64 * 1024

/** As publishers name them. Nothing else in the directory is for nodes, and nothing outside of it. */
const NAME = /^[\w.!~*'()%-]+\.json$/

async function opened(path: string): Promise<FileHandle | null> {
  try {
    // Without waiting, where a pipe lies in the file's place.
    return await open(path, constants.O_RDONLY | constants.O_NONBLOCK)
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return null
    throw error
  }
}

/**
 * Gives nodes what the operators have signed, as it lies in their directory at that moment.
 *
 * @param directory - Their `trust/public`, or a copy.
 * @throws ClusterError `USAGE` if it is another directory.
 */
export function publicMetadata(directory: string): MetadataPort {
  if (!existsSync(join(directory, 'root.json')))
    throw new ClusterError(
      'USAGE',
      'the directory for what operators have signed has no root.json; name their trust/public, or a copy of it',
    )
  return {
    read: async function* (name) {
      await using file = NAME.test(name) ? await opened(join(directory, name)) : null
      if (file === null || !(await file.stat()).isFile()) return
      for (;;) {
        const { bytesRead, buffer } = await file.read(new Uint8Array(PART_BYTES))
        if (bytesRead === 0) return
        yield buffer.subarray(0, bytesRead)
      }
    },
  }
}
