import { checkArgument } from '@leastwise/contract'
import { MAX_SECRET_BYTES } from '@leastwise/secrets/limits.ts'
import { locateFile, readFilesConsistently } from './files-at-once.ts'
import { createGroupedSource } from './grouped-source.ts'
import type { ReadingSource } from './secret-source.ts'

/**
 * Reads the files of a directory, byte for byte: a secret that Kubernetes has mounted, or plain files. A path names a
 * file in the directory.
 *
 * @throws TypeError if `directory` is not a path.
 */
export function directorySource(directory: string): ReadingSource {
  checkArgument('directorySource', 'directory', directory, 'the path of a directory')
  return {
    ...createGroupedSource(
      () => '',
      async (paths, signal) => await readFilesConsistently(directory, paths, { maxBytes: MAX_SECRET_BYTES, signal }),
    ),
    locate: async (path) => await locateFile(directory, path),
  }
}
