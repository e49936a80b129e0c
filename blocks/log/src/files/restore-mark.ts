import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import type { LogFiles } from '@leastwise/raftlog/ports.ts'

/** The name of the marker file that exists in a log's directory while a restore is unfinished. */
export const RESTORE_MARK_NAME = 'RESTORING'

/**
 * Checks the file names of a directory for the marker of an interrupted restore.
 *
 * @throws {@link RaftLogError} `RESTORE_UNFINISHED` if the marker is there.
 */
export function checkRestored(names: readonly string[]): void {
  if (names.includes(RESTORE_MARK_NAME)) {
    throw new RaftLogError('RESTORE_UNFINISHED', 'the directory holds an incomplete restore; restore the backup again')
  }
}

/** Creates the marker file of a restore, and resolves when it is durable. */
export async function putMark(files: LogFiles, text: string): Promise<void> {
  const handle = await files.create(RESTORE_MARK_NAME)
  try {
    await handle.append([new TextEncoder().encode(text)])
    await handle.sync()
  } finally {
    await handle.close()
  }
  await files.syncDirectory()
}

/** Removes the marker file of a restore, and resolves when that is durable. */
export async function takeMark(files: LogFiles): Promise<void> {
  await files.remove(RESTORE_MARK_NAME)
  await files.syncDirectory()
}
