// Reads and replaces a small file as a whole, such as a key ring or an anchor.

import { constants, type Stats } from 'node:fs'
import { open } from 'node:fs/promises'
import { checkBytes, copyBytes } from '@leastwise/base'
import { replaceSharedFile, type SharedFileOutcome } from '@leastwise/base/node/replace-shared-file.ts'
import { guarded, ifThere } from './system-error.ts'

/**
 * Reads a whole file, after `check` has accepted its metadata. Returns null if the file does not exist.
 *
 * @throws {@link RaftLogError} `DIRECTORY_UNSAFE` if the path is a symbolic link, `DIRECTORY_UNWRITABLE` or
 *   `LOG_FAILED` if the read fails.
 */
export async function readSmallFile(
  path: string,
  check: (found: Stats) => void,
): Promise<Uint8Array<ArrayBuffer> | null> {
  return await guarded(async () => {
    // Do not block if the file was replaced by a pipe.
    const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK
    const handle = await ifThere(open(path, flags))
    if (handle === null) return null
    try {
      check(await handle.stat())
      return new Uint8Array(await handle.readFile())
    } finally {
      await handle.close()
    }
  })
}

/**
 * Replaces a file atomically, with mode 0600, if `mayReplace` agrees. No other process replaces the file between that
 * check and the replacement. Resolves when the content is durable.
 *
 * @throws {@link RaftLogError} `DISK_FULL`, `DIRECTORY_UNWRITABLE` or `LOG_FAILED`.
 */
export async function replaceSmallFile(
  path: string,
  bytes: Uint8Array,
  mayReplace: () => Promise<boolean>,
): Promise<SharedFileOutcome> {
  checkBytes('the content of a file', bytes)
  const own = copyBytes(bytes)
  return await guarded(async () => await replaceSharedFile(path, own, mayReplace)).finally(() => own.fill(0))
}
