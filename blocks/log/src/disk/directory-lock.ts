// Lets only one process at a time open the directory of a log. The lock is the file `LOCK`, which names its holder. If
// that holder has died, exactly one other process takes the lock over.
//
// A process first writes its description into a file of its own, and then links that file under the name `LOCK`. A link
// fails if the name exists, so only one process succeeds. And no reader ever sees half of a description.
//
// While it lives, the holder listens on a socket beside the lock. A process that takes over from a dead holder
// "inherits" the lock: it learns that the last writes may not have reached the disk, and must make them durable.

import { randomBytes } from 'node:crypto'
import { link, rename, truncate, unlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { codeOf } from '@leastwise/raftlog/node/system-error.ts'
import { isDiskFullError } from '@leastwise/storage/directory/data-directory.ts'
import { listenIn } from './holder-socket.ts'
import { abandon, describeThisProcess, type Holder, isAlive, isOfThisBoot, readHolder } from './lock-holder.ts'

// `npm run generate` copies the next comment into the description of the log format.

// Specification: lock of a directory
// - lock: `LOCK` names the process that has the directory. `LOCK.….sock` answers while that process lives, also in
//   other containers of the machine.

const LOCK_NAME = 'LOCK'
const PRIVATE_FILE = 0o600
// A breaker lock is a second lock, which a process holds while it replaces the lock of a dead holder. If it dies during
// those few system calls, the breaker lock must be replaced in turn, under a further one. This limits that nesting.
const MAX_BREAKER_LEVELS = 4

/**
 * - `in-order`: all is well, so the lock file is removed.
 * - `in-doubt`: some writes may not have reached the disk, as after a failed flush. The next holder inherits the lock.
 */
type ReleaseMode = 'in-order' | 'in-doubt'

/** An exclusive lock that this process holds on a directory. */
export interface DirectoryLock {
  /** The path of the lock file. */
  readonly path: string
  /** The content of that file while this process holds the lock. */
  readonly text: string
  /**
   * Whether the previous holder was killed, or released the lock as `in-doubt`, since the machine booted. Its last
   * writes may then exist only in the page cache.
   */
  readonly isInherited: boolean
  /** Releases the lock. The default is `in-order`. */
  readonly release: (mode?: ReleaseMode) => Promise<void>
}

/**
 * - `taken`: this process has the lock, and no earlier holder has left writes in the page cache.
 * - `inherited`: this process has the lock of a holder that has died since the machine booted.
 * - `busy`: another process has the lock, or is taking it.
 */
type LockResult = 'taken' | 'inherited' | 'busy'

/** This process, while it tries to take the lock or holds it. */
interface Contender {
  readonly directory: string
  /** The text that names this process in a lock file. */
  readonly description: string
  /** The file with that text. It exists only during the attempt to take the lock. */
  readonly ownPath: string
  /** Closes the socket that shows that this process is alive. Null if the file system does not support sockets. */
  readonly closeSocket: (() => Promise<void>) | null
}

const busyError = (): RaftLogError =>
  new RaftLogError('LOG_BUSY', 'the log is held by another process or handle; close that one first')

async function createContender(directory: string): Promise<Contender> {
  const randomId = randomBytes(8).toString('hex')
  const socketName = `${LOCK_NAME}.${randomId}.sock`
  // The socket must exist before the lock does. Otherwise another process could take this one for dead.
  const closeSocket = await listenIn(directory, socketName)
  const description = await describeThisProcess(closeSocket === null ? randomId : socketName)
  return { directory, description, ownPath: join(directory, `${LOCK_NAME}.${randomId}`), closeSocket }
}

/** Links `ownPath` under the name `path`. Returns false if that name exists. */
async function linkIfFree(ownPath: string, path: string): Promise<boolean> {
  try {
    await link(ownPath, path)
    return true
  } catch (error) {
    const isNameTaken = codeOf(error) === 'EEXIST'
    if (isNameTaken) return false
    throw error
  }
}

/** Replaces `path` with a link to `ownPath` atomically, so that the name is never free for another process. */
async function replaceByLink(ownPath: string, path: string): Promise<void> {
  // A rename removes its source, and `ownPath` is still needed. So a second link is renamed.
  const secondLink = `${ownPath}.again`
  await link(ownPath, secondLink)
  await rename(secondLink, path)
}

async function takeIfFree({ ownPath }: Contender, path: string): Promise<LockResult> {
  const isLinked = await linkIfFree(ownPath, path)
  return isLinked ? 'taken' : 'busy'
}

/** Takes the lock at `path`, which is `LOCK` or a breaker lock, unless its holder is alive. */
async function takeLock(contender: Contender, path: string, breakerLevelsLeft: number): Promise<LockResult> {
  if ((await takeIfFree(contender, path)) === 'taken') return 'taken'
  const holder = await readHolder(path)
  // The holder has released the lock since the first attempt.
  if (holder === null) return await takeIfFree(contender, path)
  if (breakerLevelsLeft === 0 || (await isAlive(contender.directory, holder))) return 'busy'
  return await takeFromDeadHolder(contender, path, holder, breakerLevelsLeft)
}

/**
 * Replaces the lock file of a dead holder. Two processes could both see that holder, and the slower one would then
 * replace the new lock of the faster one. So a process must first take a second lock: the breaker lock `PATH.break`.
 * If the holder of that lock has died too, it is replaced in the same way.
 */
async function takeFromDeadHolder(
  contender: Contender,
  path: string,
  deadHolder: Holder,
  breakerLevelsLeft: number,
): Promise<LockResult> {
  const { directory, ownPath } = contender
  const breakerPath = `${path}.break`
  if ((await takeLock(contender, breakerPath, breakerLevelsLeft - 1)) === 'busy') return 'busy'
  try {
    // A faster process may have replaced the file before this one got the breaker lock. The lock is then busy, unless
    // that process has already released it.
    const presentHolder = await readHolder(path)
    if (presentHolder?.text !== deadHolder.text) return await takeIfFree(contender, path)
    await replaceByLink(ownPath, path)
  } finally {
    await unlink(breakerPath)
  }
  if (deadHolder.socketName !== null) await unlink(join(directory, deadHolder.socketName)).catch(() => undefined)
  // After a reboot, no write of the dead holder is left in the page cache.
  return (await isOfThisBoot(deadHolder)) ? 'inherited' : 'taken'
}

/** Gives up the lock if this process has it, and closes the socket. */
async function releaseLock({ description, closeSocket }: Contender, path: string, mode: ReleaseMode): Promise<void> {
  try {
    const holder = await readHolder(path)
    const isOwnLock = holder?.text === description
    if (isOwnLock && mode === 'in-order') await unlink(path)
    // In doubt, the file stays and must name a dead holder, so that the next one inherits the lock. A closed socket
    // shows that. Without a socket, the file is emptied, because its process id would still show a running holder.
    if (isOwnLock && mode === 'in-doubt' && closeSocket === null) await truncate(path)
  } catch (error) {
    abandon(description)
    throw error
  } finally {
    // If the disk fails and the file stays, the closed socket still frees the lock.
    await closeSocket?.()
  }
}

/** Cleans up after a failed attempt. `result` is undefined if the attempt has failed before it had one. */
async function undoAttempt(contender: Contender, path: string, result: LockResult | undefined): Promise<void> {
  await unlink(contender.ownPath).catch(() => undefined)
  // An inherited lock is passed on, because the writes of its former holder may still not have reached the disk.
  // An attempt without a result may have inherited the lock too, just before it failed.
  const mode = result === 'taken' ? 'in-order' : 'in-doubt'
  await releaseLock(contender, path, mode).catch(() => undefined)
}

async function hasLivingHolder(directory: string, path: string): Promise<boolean> {
  const holder = await readHolder(path).catch(() => null)
  return holder !== null && (await isAlive(directory, holder))
}

/**
 * Locks a directory for this process. The lock consists of a file that names the process, and a socket that accepts
 * connections while the process lives. It excludes all other processes of the machine, also in other containers, and
 * ends with the process. It does not work between machines.
 *
 * @throws {@link RaftLogError} `LOG_BUSY` if the directory is locked already.
 */
export async function lockDirectory(directory: string): Promise<DirectoryLock> {
  const path = join(directory, LOCK_NAME)
  const contender = await createContender(directory)
  const { description, ownPath, closeSocket } = contender
  let result: LockResult | undefined
  try {
    await writeFile(ownPath, description, { mode: PRIVATE_FILE, flag: 'wx' })
    result = await takeLock(contender, path, MAX_BREAKER_LEVELS)
    await unlink(ownPath)
  } catch (error) {
    await undoAttempt(contender, path, result)
    // On a full disk, the caller must still learn that another process has the log.
    const isBusy = isDiskFullError(error) && (await hasLivingHolder(directory, path))
    throw isBusy ? busyError() : error
  }
  if (result === 'busy') {
    await closeSocket?.()
    throw busyError()
  }
  return {
    path,
    text: description,
    isInherited: result === 'inherited',
    release: async (mode = 'in-order') => await releaseLock(contender, path, mode),
  }
}
