// Lets the publishers of one directory take turns, also across processes, such as a timer and an operator's command.
// Otherwise both build on the same publication, and the later one undoes the other's change, which may be a revocation.

import { errorCodeOf } from '@leastwise/base'
import { holdDirectory } from '@leastwise/storage/directory/hold-directory.ts'
import { retryUntilDirectoryFree } from '@leastwise/storage/directory/wait-for-directory.ts'
import { TrustError } from '../../errors.ts'

const MAX_WAIT_MS = 60_000

/** An error of the lock. No caller sees it. */
class LockError<Code> extends Error {
  readonly code: Code
  constructor(code: Code, message: string) {
    super(message)
    this.code = code
  }
}

/** Returns null if the folder cannot hold the lock, because it is read-only, or its file system has no sockets. */
async function takeLock(folder: string): Promise<{ readonly release: () => void } | null> {
  const take = async () => await holdDirectory(folder, 'publisher', LockError)
  return await retryUntilDirectoryFree({ waitForDirectoryMs: MAX_WAIT_MS }, take).catch((error: unknown) => {
    if (errorCodeOf(error) !== 'ALREADY_RUNNING') return null
    throw new TrustError('STATE_FAILED', 'another publisher has used this directory for a minute; wait for its end')
  })
}

/** Runs `work` while no other publisher of this machine uses the directory that has this folder `keys`. */
export async function whileLocked<Value>(keysFolder: string, work: () => Promise<Value>): Promise<Value> {
  const lock = await takeLock(keysFolder)
  try {
    return await work()
  } finally {
    lock?.release()
  }
}

/**
 * Runs `work`, which only reads. The lock is a file, which would wake a watcher of the directory and fail a copy of it.
 * So it is taken only after a failure, which may come from another publisher's unfinished change.
 */
export async function readBesideOthers<Value>(keysFolder: string, work: () => Promise<Value>): Promise<Value> {
  return await work().catch(async () => await whileLocked(keysFolder, work))
}
