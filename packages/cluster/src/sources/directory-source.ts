import { MAX_SECRET_BYTES } from '@leastwise/secrets'
import { checkArgument } from '../system/options.ts'
import { locateFile, readFilesAtOnce } from './files-at-once.ts'
import { groupedSource } from './grouped-source.ts'
import type { ReadingSource } from './secret-source.ts'

/**
 * The files of a directory, byte for byte: a secret that Kubernetes has mounted, or plain files. A path is that of a file in it.
 *
 * @throws TypeError if it is no path.
 */
export function directorySource(directory: string): ReadingSource {
  checkArgument('directorySource', 'directory', directory, 'the path of a directory')
  return {
    ...groupedSource(
      () => '',
      async (paths, signal) => await readFilesAtOnce(directory, paths, { maxBytes: MAX_SECRET_BYTES, signal }),
    ),
    locate: async (path) => await locateFile(directory, path),
  }
}
