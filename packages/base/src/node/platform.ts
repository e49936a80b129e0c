// This file holds the differences between operating systems and runtimes, so that other files need not check for them.
import { closeSync, constants, existsSync, fdatasync, fsync, openSync, readFileSync, rmSync, writeSync } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import type { Server, Socket } from 'node:net'

// The table lists each system and runtime, what works there, and how that was tested.

/**
 * Whether the process runs on Windows, which has no file modes, no sockets in directories, and no way to flush a
 * directory.
 */
export const isWindows = (): boolean => process.platform === 'win32'

/**
 * Whether this file exists below `/proc`. Always false on Windows, where any user could create a folder of that name.
 */
export const hasProcFile = (path: `/proc/${string}`): boolean => !isWindows() && existsSync(path)

/**
 * Whether a file's mode has one of these permission bits. On Windows the answer is always false: access lists protect
 * files there, and Node reports the same bits for all users.
 */
export const hasModeBits = ({ mode }: { readonly mode: number }, bits: number): boolean =>
  !isWindows() && (mode & bits) !== 0

/** Flushes a file to the disk. With `data`, timestamps and other metadata may be left unflushed. */
export const syncDescriptor = (descriptor: number, what: 'all' | 'data' = 'all'): Promise<void> =>
  new Promise((resolve, reject) => {
    const flush = what === 'data' ? fdatasync : fsync
    flush(descriptor, (error) => (error === null ? resolve() : reject(error)))
  })

/** As {@link syncDescriptor}, for a file handle. */
export async function syncFile(file: FileHandle, what: 'all' | 'data' = 'all'): Promise<void> {
  // Yarn's Plug'n'Play replaces Node's file handles by its own, which cannot flush.
  if (process.versions['pnp'] !== undefined) await syncDescriptor(file.fd)
  else await (what === 'data' ? file.datasync() : file.sync())
}

/**
 * The flag of `open` that {@link writeDurably} needs. On Linux it makes each write durable, which saves a second call
 * on the thread pool. On macOS the same flag would not flush the drive's cache.
 */
export const DURABLE_WRITES_FLAG: number = process.platform === 'linux' ? constants.O_DSYNC : 0

/** Writes to a file that was opened with {@link DURABLE_WRITES_FLAG}. The data is durable when the promise resolves. */
export async function writeDurably(file: FileHandle, text: string): Promise<void> {
  await file.writeFile(text)
  if (DURABLE_WRITES_FLAG === 0) await syncFile(file, 'data')
}

/** Enables TCP keep-alive once the socket is connected. Under Wine, an earlier call makes the connection fail. */
export function keepAlive<Connection extends Socket>(socket: Connection, idleMs: number): Connection {
  if (!isWindows() || !socket.connecting) return socket.setKeepAlive(true, idleMs)
  return socket.once('connect', () => socket.setKeepAlive(true, idleMs))
}

/** libuv's `UV_FS_O_EXLOCK`: no other process can open the file meanwhile. */
const EXCLUSIVE = 0x1000_0000
/** libuv's `UV_FS_O_TEMPORARY`: Windows deletes the file when it is closed, also when the process is killed. */
const TEMPORARY = 0x40

const codeOf = (error: unknown): unknown => (Object(error) as { readonly code?: unknown }).code

/** Returns a function that closes the descriptor. Further calls do nothing, since its number may be reused. */
function closerOf(descriptor: number): () => void {
  let isOpen = true
  return () => {
    if (isOpen) closeSync(descriptor)
    isOpen = false
  }
}

/**
 * Windows only: opens a file exclusively, as a lock. The lock is held until the process ends or the returned function
 * is called.
 *
 * @returns null if the lock is held already.
 */
export function lockFile(path: string): (() => void) | null {
  try {
    return closerOf(openSync(path, constants.O_RDWR | constants.O_CREAT | EXCLUSIVE | TEMPORARY))
  } catch (error) {
    if (codeOf(error) === 'EBUSY') return null
    throw error
  }
}

/** Windows only: whether a process holds {@link lockFile}. If that cannot be found out, the result is true. */
export function isFileLocked(path: string): boolean {
  try {
    closeSync(openSync(path, 'r'))
    return false
  } catch (error) {
    return codeOf(error) !== 'ENOENT'
  }
}

const PIPE_PREFIX = '\\\\.\\pipe\\leastwise-'

/** Uses the global `crypto`, which loads on demand. Every command loads this file. */
const randomPipeName = (): string => Buffer.from(crypto.getRandomValues(new Uint8Array(16))).toString('hex')

/**
 * Windows only: listens on a named pipe instead of a Unix socket at `path`.
 *
 * All users share one namespace for pipes. So the pipe gets a random name, which is stored in a file at `path` while
 * the server listens. Every user can read from the pipe, but only this account and administrators can write to it. So
 * the server must send data only in response to a request.
 *
 * @returns false if a running process already listens at `path`.
 */
export async function listenOnPipe(server: Server, path: string): Promise<boolean> {
  const unlock = lockFile(`${path}.lock`)
  if (unlock === null) return false
  try {
    const name = randomPipeName()
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject).listen({ path: PIPE_PREFIX + name, exclusive: true }, resolve)
    })
    rmSync(path, { force: true })
    const file = openSync(path, constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | TEMPORARY)
    const removeName = closerOf(file)
    // The event `close` waits for all connections, but the directory has to be free at once.
    const close = server.close.bind(server)
    server.close = (callback) => {
      removeName()
      unlock()
      return close(callback)
    }
    writeSync(file, name)
    return true
  } catch (error) {
    server.close()
    unlock()
    throw error
  }
}

/** Returns what a client connects to for the socket at `path`. On Windows that is the pipe of {@link listenOnPipe}. */
export function socketAddress(path: string): string {
  if (!isWindows()) return path
  // A power failure can leave the name behind, and another user could then open a pipe of that name.
  const name = isFileLocked(`${path}.lock`) && existsSync(path) ? readFileSync(path, 'utf8') : ''
  // Without a listener, the connection fails with `ENOENT`, as it does on other systems.
  return PIPE_PREFIX + (/^[0-9a-f]{32}$/.test(name) ? name : randomPipeName())
}
