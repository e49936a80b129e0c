import { createHash, randomBytes } from 'node:crypto'
import { chmodSync, linkSync, lstatSync, rmSync } from 'node:fs'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { basename, dirname, join } from 'node:path'
import { isWindows, listenOnPipe, lockFile } from '@leastwise/base/node'
import { codeOf } from '../errors.ts'

/** True when another process answers on the socket. */
async function isAnswered(path: string): Promise<boolean> {
  return await new Promise((resolve) => {
    const probe = connect(path)
    probe.on('connect', () => {
      probe.destroy()
      resolve(true)
    })
    probe.on('error', (error) => {
      // `EAGAIN` means that the process is running, but its queue of connections is full.
      resolve(codeOf(error) === 'EAGAIN')
    })
  })
}

/** Links a listening socket to its final name. Returns false if the name is taken. */
function publish(own: string, path: string): boolean {
  try {
    linkSync(own, path)
    return true
  } catch (error) {
    if (codeOf(error) === 'EEXIST') return false
    throw error
  }
}

/**
 * Returns a temporary name in the directory of `path`. It is no longer than any final name, whose length was checked.
 */
const beside = (path: string, hex: string): string => join(dirname(path), `.${hex.slice(0, 8)}`)

/**
 * Returns a string that identifies the file at this path. The inode alone is not enough, because a new file may reuse
 * it.
 */
function fileAt(path: string): string | null {
  const found = lstatSync(path, { bigint: true, throwIfNoEntry: false })
  return found === undefined ? null : `${found.ino} ${found.mtimeNs}`
}

/**
 * Gives the listening socket `own` the name `path`, unless a running process has that name or is about to take it.
 *
 * The socket of a dead process is removed under a second lock. Otherwise, of several processes that find it dead, a
 * slow one would remove the socket of a fast one. The second lock is claimed in the same way, since its holder may die.
 */
async function claim(own: string, path: string): Promise<boolean> {
  if (publish(own, path)) return true
  if (await isAnswered(path)) return false
  const guard = beside(path, createHash('sha256').update(basename(path)).digest('hex'))
  if (!(await claim(own, guard))) return false
  try {
    const found = fileAt(path)
    if (found !== null && !(await isAnswered(path)) && fileAt(path) === found) rmSync(path, { force: true })
    return publish(own, path)
  } finally {
    rmSync(guard, { force: true })
  }
}

/**
 * Listens on an exclusive socket. If several processes start at once, only one gets it.
 *
 * The socket gets its final name only after it has begun to listen. So a socket that does not answer belongs to a dead
 * process.
 *
 * @returns false if a running process has the socket. The server is then closed.
 */
export async function listenAlone(server: Server, path: string): Promise<boolean> {
  if (isWindows()) return await listenOnPipe(server, path)
  // The name is random, because processes in two containers can have the same id.
  const own = beside(path, randomBytes(4).toString('hex'))
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject)
    // Without `exclusive`, a worker of node:cluster would ask its primary process to listen.
    server.listen({ path: own, exclusive: true }, resolve)
  })
  try {
    chmodSync(own, 0o600)
    if (await claim(own, path)) return true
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
 * Holds a socket as a lock for as long as this process runs.
 *
 * @param onConnection - By default, connections are closed without an answer.
 * @returns a function that releases the lock; null if a running process has it.
 */
export async function holdSocket(
  path: string,
  onConnection: (caller: Socket) => void = (caller) => caller.destroy(),
): Promise<(() => void) | null> {
  // On Windows no connection is served, because every user may read from a named pipe.
  if (isWindows()) return lockFile(`${path}.lock`)
  const server = createServer(onConnection)
  if (!(await listenAlone(server, path))) return null
  server.unref()
  return () => {
    // The name is removed first. Once the socket stops answering, another process may take the name.
    rmSync(path, { force: true })
    server.close()
  }
}
