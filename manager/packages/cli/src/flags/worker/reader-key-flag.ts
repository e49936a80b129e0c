import { realpathSync, statSync } from 'node:fs'
import { sep } from 'node:path'
import { ClusterError } from '@leastwise/contract'
import { isFileOpenToOtherUsers, readLimitedFile } from '@leastwise/contract/read-file'
import { openReaderKey } from '@leastwise/trust/node'
import { type ParsedArguments, readStringOption } from '../command.ts'

/** Tasks of a worker without root see these directories as the worker's user does. They see no private file of /etc. */
const SYSTEM_FILE_PATTERN = /^\/(?:usr|s?bin|lib\w*|nix\/store|gnu\/store)\//

/** Refuses a key file that a task could read. */
function checkHiddenFromTasks(path: string, share: readonly string[]): void {
  if (!statSync(path).isFile()) return
  if (isFileOpenToOtherUsers(path))
    throw new ClusterError(
      'USAGE',
      'every user of this machine, and so every task, can read the reader key; run chmod 600 on its file (for a secret of Kubernetes set defaultMode: 0400)',
    )
  const file = realpathSync(path)
  const isShared = SYSTEM_FILE_PATTERN.test(file) || share.some((directory) => file.startsWith(directory + sep))
  if (isShared && process.getuid?.() !== 0)
    throw new ClusterError('USAGE', 'tasks can see the directory of the reader key; move its file, for example to /etc')
}

/**
 * Reads the file of `--reader-key-file`. Returns null if the flag is not given.
 *
 * @param share - The directories that tasks may use.
 * @throws ClusterError `USAGE`; TrustError `READER_KEY_INVALID`
 */
export async function readReaderKeyFlag(
  given: ParsedArguments,
  share: readonly string[],
): Promise<{ readonly readerKey: Uint8Array; readonly root: string } | null> {
  const path = readStringOption(given, 'reader-key-file')
  if (path === undefined) return null
  const readerKey = readLimitedFile(path, 'the file that --reader-key-file names')
  const { root } = await openReaderKey(readerKey)
  checkHiddenFromTasks(path, share)
  return { readerKey, root }
}
