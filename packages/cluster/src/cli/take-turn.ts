import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { systemFiles } from '@leastwise/identity/node'
import { ClusterError } from '../errors.ts'
import { holdSocket } from '../system/listen-alone.ts'

const PATIENCE_MS = 30_000
const LOOK_MS = 50

/**
 * Waits until no other command changes an operator's directory: of two that published at once, one would be undone.
 *
 * @returns what lets the next one begin.
 * @throws ClusterError `ALREADY_RUNNING` if the other one does not end.
 */
export async function takeTurn(directory: string): Promise<() => void> {
  const keys = join(directory, 'keys')
  // Its path is short enough for a socket, however long that of the directory is.
  const held = await systemFiles.hold?.(keys)
  const path = join(held?.path ?? keys, 'turn.sock')
  for (let waited = 0; waited < PATIENCE_MS; waited += LOOK_MS) {
    // A directory that is not there is refused by whoever opens it, and some file systems have no sockets.
    const leave = await holdSocket(path).catch(() => () => undefined)
    if (leave !== null)
      return () => {
        // The path ends with `held`.
        if (held !== undefined) leave()
      }
    await pause(LOOK_MS)
  }
  throw new ClusterError('ALREADY_RUNNING', 'another command still changes this directory; try again when it has ended')
}
