import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { ClusterError } from '@leastwise/contract'
import { systemFiles } from '@leastwise/mtls/key-file/files.ts'
import { acquireSocketLock } from '@leastwise/storage/directory/socket-lock.ts'

const LOCK_TIMEOUT_MS = 30_000
const LOCK_POLL_MS = 50

/**
 * Waits until no other command is changing an operator's directory. If two commands published at once, one change would
 * be lost.
 *
 * @returns a function that releases the directory.
 * @throws ClusterError `ALREADY_RUNNING` if the other command does not end.
 */
export async function lockOperatorDirectory(directory: string): Promise<() => void> {
  const keys = join(directory, 'keys')
  // `held` keeps the directory open, and `held.path` is a short alias for that directory. With this alias, the socket's
  // path stays within the length limit, even if the real path is long.
  const held = await systemFiles.hold?.(keys)
  const path = join(held?.path ?? keys, 'turn.sock')
  for (let waited = 0; waited < LOCK_TIMEOUT_MS; waited += LOCK_POLL_MS) {
    // If the lock's socket cannot be created, the command continues without the lock. Some file systems do not support
    // sockets. If the directory is missing, a later step reports that error.
    const leave = await acquireSocketLock(path).catch(() => () => undefined)
    if (leave !== null)
      return () => {
        leave()
        held?.close?.()
      }
    await pause(LOCK_POLL_MS)
  }
  held?.close?.()
  throw new ClusterError('ALREADY_RUNNING', 'another command still changes this directory; try again when it has ended')
}
