import { chmodSync, linkSync, lstatSync, renameSync, rmSync } from 'node:fs'
import { connect, createServer, type Server } from 'node:net'
import { dirname, join } from 'node:path'
import { codeOf } from '../errors.ts'

let attempts = 0

/** True when another process answers on the socket. */
async function isAnswered(path: string): Promise<boolean> {
  return await new Promise((resolve) => {
    const probe = connect(path)
    probe.on('connect', () => {
      probe.destroy()
      resolve(true)
    })
    probe.on('error', () => {
      resolve(false)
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

/** Removes the socket of a dead process. If the name belongs to another process by now, its socket is put back. */
function clearAway(path: string, dead: number | undefined, aside: string): void {
  try {
    renameSync(path, aside)
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return
    throw error
  }
  if (lstatSync(aside).ino !== dead) publish(aside, path)
  rmSync(aside)
}

/**
 * Listens on an exclusive socket. If several processes start at once, only one gets it.
 *
 * The socket gets its name only when it listens. So a socket that does not answer belongs to a dead process.
 *
 * @returns false if a running process has the socket. The server is then closed.
 */
export async function listenAlone(server: Server, path: string): Promise<boolean> {
  // The temporary name is no longer than the final name, whose length was checked. It has a counter because a program
  // may open a directory twice at once.
  attempts += 1
  const own = join(dirname(path), `.${process.pid}-${attempts % 10}`)
  rmSync(own, { force: true })
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject)
    server.listen(own, resolve)
  })
  try {
    chmodSync(own, 0o600)
    if (publish(own, path)) return true
    const found = lstatSync(path, { throwIfNoEntry: false })?.ino
    if (!(await isAnswered(path))) {
      clearAway(path, found, `${own}.dead`)
      if (publish(own, path)) return true
    }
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
 * Holds a socket as a lock for as long as this process runs. Connections to it are closed without an answer.
 *
 * @returns a function that releases the lock; null if a running process has it.
 */
export async function holdSocket(path: string): Promise<(() => void) | null> {
  const server = createServer((caller) => {
    caller.destroy()
  })
  if (!(await listenAlone(server, path))) return null
  server.unref()
  return () => {
    // The name is removed first. Once the socket stops answering, another process may take the name.
    rmSync(path, { force: true })
    server.close()
  }
}
