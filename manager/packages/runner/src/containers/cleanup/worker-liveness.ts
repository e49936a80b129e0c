import { connect } from 'node:net'
import { join } from 'node:path'
import { errorCodeOf } from '@leastwise/contract'
import { acquireSocketLock } from '@leastwise/storage/directory/socket-lock.ts'
import type { ContainerOwner } from '../container-config.ts'

/** A longer path of a socket would be cut. */
const MAX_SOCKET_PATH_BYTES = 100

/**
 * The socket is in the worker's secrets directory, because the engine's machine sees that directory under the same
 * path.
 */
function socketPathOf({ root, run }: ContainerOwner): string | null {
  const path = join(root, `.${run}`)
  return Buffer.byteLength(path) > MAX_SOCKET_PATH_BYTES ? null : path
}

/**
 * Listens on a socket that shows other workers whether this worker runs. Returns a function that removes the socket.
 */
export async function markWorkerAlive(owner: ContainerOwner): Promise<() => void> {
  const path = socketPathOf(owner)
  // Without the socket, other workers leave this worker's containers alone.
  const release = path === null ? null : await acquireSocketLock(path).catch(() => null)
  return release ?? ((): void => undefined)
}

/** Whether a worker has left its socket behind. False if this process does not see that socket. */
export async function isWorkerKilled(owner: ContainerOwner): Promise<boolean> {
  const path = socketPathOf(owner)
  if (path === null) return false
  return await new Promise((resolve) => {
    const probe = connect(path, () => {
      probe.destroy()
      resolve(false)
    })
    probe.on('error', (error) => {
      resolve(errorCodeOf(error) === 'ECONNREFUSED')
    })
  })
}
