// A lock between processes, made of a Unix socket. Its holder listens on the socket. A socket that nobody answers
// belongs to a dead process, so a crash leaves no lock that an operator has to remove.

import { hash, randomBytes } from 'node:crypto'
import { chmodSync, linkSync, lstatSync, rmSync } from 'node:fs'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { basename, dirname, join } from 'node:path'
import { errorCodeOf } from '@leastwise/base/errors/coded-errors.ts'
import { isWindows, listenOnPipe, lockFile } from '@leastwise/base/node/platform.ts'
import type { DirectoryErrorClass } from './adopt-directory.ts'
import { isDiskFullError, translateFileSystemError } from './data-directory.ts'

/** These errors say nothing about the other process. */
const OWN_SHORTAGES: readonly unknown[] = ['EMFILE', 'ENFILE', 'ENOBUFS', 'ENOMEM']

/** True when another process answers on the socket. */
async function isSocketAlive(path: string): Promise<boolean> {
  return await new Promise((resolve, reject) => {
    const probe = connect(path)
    probe.on('connect', () => {
      probe.destroy()
      resolve(true)
    })
    probe.on('error', (error) => {
      if (OWN_SHORTAGES.includes(errorCodeOf(error))) reject(error)
      // `EAGAIN` means that the process is running, but its queue of connections is full.
      else resolve(errorCodeOf(error) === 'EAGAIN')
    })
  })
}

/** Links a listening socket to its final name. Returns false if the name is taken. */
function linkSocketToFinalName(own: string, path: string): boolean {
  try {
    linkSync(own, path)
    return true
  } catch (error) {
    if (errorCodeOf(error) === 'EEXIST') return false
    throw error
  }
}

/**
 * Returns a temporary path in the directory of `path`. The temporary name is never longer than a final socket name, so
 * the length check of the final path also covers the temporary path.
 */
const temporaryPathBeside = (path: string, hex: string): string => join(dirname(path), `.${hex.slice(0, 8)}`)

/**
 * Returns a string that identifies the file at this path. The inode alone is not enough, because a new file may reuse
 * it.
 */
export function readFileIdentity(path: string): string | null {
  const found = lstatSync(path, { bigint: true, throwIfNoEntry: false })
  return found === undefined ? null : `${found.ino} ${found.mtimeNs}`
}

/**
 * Links the listening socket `own` to `path`, unless a running process already uses `path` or is about to claim it.
 *
 * The socket of a dead process is removed under a second lock. Several processes may find the dead socket at once.
 * Without that lock, one of them could remove the new socket that another has just created. The second lock is also a
 * socket and is claimed by this same function, because the process that holds the second lock may also die.
 */
async function claimSocketName(own: string, path: string): Promise<boolean> {
  if (linkSocketToFinalName(own, path)) return true
  if (await isSocketAlive(path)) return false
  const guard = temporaryPathBeside(path, hash('sha256', basename(path)))
  if (!(await claimSocketName(own, guard))) return false
  try {
    // Another process may have replaced the dead socket before this one got the second lock. So it is probed again.
    const found = readFileIdentity(path)
    if (found !== null && !(await isSocketAlive(path)) && readFileIdentity(path) === found)
      rmSync(path, { force: true })
    return linkSocketToFinalName(own, path)
  } finally {
    rmSync(guard, { force: true })
  }
}

/**
 * Listens on the Unix socket at `path`, unless a running process already listens there. If several processes start at
 * once, only one succeeds.
 *
 * The socket gets its final name only after it has begun to listen. So a socket that does not answer belongs to a dead
 * process.
 *
 * @returns false if a running process has the socket. The server is then closed.
 */
export async function listenExclusively(server: Server, path: string): Promise<boolean> {
  if (isWindows()) return await listenOnPipe(server, path)
  // The temporary socket name is random, and not the process id, because processes in two containers can have the same
  // id.
  const own = temporaryPathBeside(path, randomBytes(4).toString('hex'))
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject)
    // Without `exclusive`, a worker of node:cluster would ask its primary process to listen.
    server.listen({ path: own, exclusive: true }, resolve)
  })
  try {
    chmodSync(own, 0o600)
    if (await claimSocketName(own, path)) return true
    server.close()
    return false
  } catch (error) {
    server.close()
    throw error
  } finally {
    rmSync(own, { force: true })
  }
}

/**
 * Acquires a lock between processes by listening on a Unix socket. The lock is held until it is released or the process
 * ends.
 *
 * @param onConnection - By default, connections are closed without an answer.
 * @param leavesSocket - Whether the release leaves the socket's file behind, as the death of the process would.
 * @returns a function that releases the lock; null if a running process has it.
 */
export async function acquireSocketLock(
  path: string,
  onConnection: (caller: Socket) => void = (caller) => caller.destroy(),
  leavesSocket: () => boolean = () => false,
): Promise<(() => void) | null> {
  // On Windows a lock file is used, and no connection is served. A named pipe is not used, because every user may read
  // from one.
  if (isWindows()) return lockFile(`${path}.lock`)
  const server = createServer(onConnection)
  if (!(await listenExclusively(server, path))) return null
  server.unref()
  return () => {
    // The socket file is removed before the socket is closed. Once the socket stops answering, another process may
    // create its own socket at this path.
    if (!leavesSocket()) rmSync(path, { force: true })
    server.close()
  }
}

/** How shared folders and gVisor refuse to create a socket, to set its mode, or to link it. */
const NO_SOCKETS: readonly unknown[] = ['EBADF', 'EINVAL', 'ENOSYS', 'ENOTSUP', 'EXDEV']

/** Explains the failure of a lock if the file system has no room or no sockets. Returns any other error unchanged. */
export function translateSocketError(
  error: unknown,
  directory: string,
  Refusal: DirectoryErrorClass,
  alternative = 'a local disk',
): unknown {
  if (isDiskFullError(error)) return translateFileSystemError(error, directory, Refusal)
  if (!NO_SOCKETS.includes(errorCodeOf(error))) return error
  return new Refusal(
    'DATA_DIRECTORY_UNWRITABLE',
    `the file system of ${directory} cannot hold the Unix socket that locks it; use ${alternative}, or a named volume in place of a folder that a Mac shares with a container`,
    { cause: error },
  )
}
