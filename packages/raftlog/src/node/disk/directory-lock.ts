// Lets only one process at a time open the directory of a log. The lock is a file that names its holder. If that holder
// has died, exactly one other process takes the lock over.

import { randomBytes } from 'node:crypto'
import { constants } from 'node:fs'
import { link, open, readdir, readFile, readlink, rename, truncate, unlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { isError } from '@leastwise/base'
import { isDiskFullError } from '@leastwise/base/node'
import { RaftLogError } from '../../errors.ts'
import { isListening, listenIn } from './holder-socket.ts'
import { ifThere, isPresent } from './system-error.ts'

// The manual's table "lock of a directory":
// - lock: `LOCK` names the process that has the directory. `LOCK.….sock` answers while that process lives, also in
//   other containers of the machine.

const LOCK_NAME = 'LOCK'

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
  /** Releases the lock. `in-doubt` tells the next holder that a flush has failed. */
  readonly release: (how?: 'in-order' | 'in-doubt') => Promise<void>
}

/**
 * The content of a lock file. `text` has these fields, separated by spaces:
 *
 * - the process id
 * - the start time of the process, in clock ticks
 * - the boot id of the machine
 * - the name of the holder's socket, or a random id of this lock if there is no socket
 * - the PID namespace
 */
interface Holder {
  readonly pid: number
  readonly text: string
}

const busyError = (): RaftLogError =>
  new RaftLogError('LOG_BUSY', 'the log is held by another process or handle; close that one first')

const PRIVATE_FILE = 0o600
const MAX_HOLDER_BYTES = 1024
// The maximum nesting of breaker locks (see `takeLock`). Each further level is needed only if a process died during the
// few system calls for which it held a breaker lock.
const MAX_BREAKER_LEVELS = 4

/**
 * Reads the state and the start time of a process: fields 3 and 22 of /proc/PID/stat. The command name before these
 * fields can contain any character, but it ends at the last parenthesis.
 */
async function readProcessStat(pid: number): Promise<{ readonly state: string; readonly start: string }> {
  const stat = await readFile(`/proc/${pid}/stat`, 'utf8').catch(() => '')
  // The list begins after the parenthesis and its space, with field 3. So field 22 has the index 19.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  return { state: fields[0] ?? '', start: fields[19] ?? '' }
}

/**
 * Whether a process has ended completely, but its parent has not reaped it yet. The state alone does not show this:
 * another thread of a zombie process may still be writing.
 */
async function hasEndedFully(pid: number, state: string): Promise<boolean> {
  if (state !== 'Z' && state !== 'X') return false
  const threads = await readdir(`/proc/${pid}/task`).catch(() => null)
  return threads !== null && threads.length <= 1
}

const bootId = async (): Promise<string> =>
  (await readFile('/proc/sys/kernel/random/boot_id', 'utf8').catch(() => '')).trim()

/** Returns the id of this process's PID namespace. Process ids in a container differ from those on the host. */
const pidNamespace = async (): Promise<string> => await readlink('/proc/self/ns/pid').catch(() => '')

async function describeThisProcess(socketOrId: string): Promise<string> {
  const { start } = await readProcessStat(process.pid)
  return `${process.pid} ${start} ${await bootId()} ${socketOrId} ${await pidNamespace()}\n`
}

const SOCKET_NAME = /^LOCK\.[0-9a-f]{16}\.sock$/

/**
 * Returns the name of the socket on which the holder listens while it runs. Returns null if the file system does not
 * support sockets, or if an earlier release wrote the lock.
 */
function socketOf({ text }: Holder): string | null {
  const [, , , socketOrId = ''] = text.split(' ')
  return SOCKET_NAME.test(socketOrId) ? socketOrId : null
}

/**
 * Reads a file that may have been replaced. It does not block on a pipe, and refuses a file that is larger than a
 * holder's record.
 */
async function readLockFile(path: string): Promise<string> {
  const handle = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
  try {
    const stats = await handle.stat()
    if (!stats.isFile() || stats.size > MAX_HOLDER_BYTES) {
      throw new RaftLogError('DIRECTORY_UNSAFE', 'LOCK in the log directory is not a lock file; remove it')
    }
    return await handle.readFile('utf8')
  } finally {
    await handle.close()
  }
}

async function readHolder(path: string): Promise<Holder | null> {
  const text = await ifThere(readLockFile(path))
  return text === null ? null : { pid: Number.parseInt(text, 10), text }
}

const isOfThisBoot = async ({ text }: Holder): Promise<boolean> => {
  const [, , holderBoot] = text.split(' ')
  const currentBoot = await bootId()
  return holderBoot === undefined || holderBoot === '' || currentBoot === '' || holderBoot === currentBoot
}

/**
 * Whether the holder of a lock is still running. If the holder has a socket, a connection to that socket decides. This
 * works from every container of the machine. Otherwise a process with the holder's pid must exist, must not be a
 * zombie, and must have the same start time and boot id.
 */
async function isAlive(directory: string, holder: Holder): Promise<boolean> {
  const { pid, text } = holder
  const socket = socketOf(holder)
  if (socket !== null) return await isListening(directory, socket)
  if (!Number.isSafeInteger(pid) || pid <= 0 || !(await isOfThisBoot(holder))) return false
  const [, start, , , namespace] = text.trimEnd().split(' ')
  if (namespace !== undefined && namespace !== (await pidNamespace())) {
    throw new RaftLogError(
      'LOG_BUSY',
      'the log is held by a process of another container, which cannot be seen from here; if it has ended, remove the file LOCK',
    )
  }
  try {
    // Signal 0 only tests whether the process exists. `EPERM` means that it does, under another user.
    process.kill(pid, 0)
  } catch (error) {
    return isError(error) && 'code' in error && error.code === 'EPERM'
  }
  const processStat = await readProcessStat(pid)
  if (await hasEndedFully(pid, processStat.state)) return false
  // Another start time shows that a new process has reused the pid. An unknown time counts as the same.
  return start === undefined || start === '' || processStat.start === '' || start === processStat.start
}

/** Links `ownPath` under the name `path`. A link appears atomically, so a reader never sees half of a holder's record. */
async function linkIfFree(ownPath: string, path: string): Promise<boolean> {
  try {
    await link(ownPath, path)
    return true
  } catch (error) {
    if (isPresent(error)) return false
    throw error
  }
}

/** Replaces `path` with a link to `ownPath` atomically, so that the name is never free for another process. */
async function replaceByLink(ownPath: string, path: string): Promise<void> {
  const secondLink = `${ownPath}.again`
  await link(ownPath, secondLink)
  await rename(secondLink, path)
}

/**
 * Takes the lock name `path`. Returns `free` if it was unused, `left` if its holder had died, and null if it is not
 * available.
 *
 * To replace the file of a dead holder, a process must first take a second lock: the breaker lock `NAME.break`.
 * Otherwise two processes could both see the dead holder, and the slower process would remove the new lock of the
 * faster process. If the holder of a breaker lock has died, a recursive call replaces that lock in the same way.
 */
async function takeLock(
  directory: string,
  ownPath: string,
  name: string,
  levelsLeft: number,
): Promise<'free' | 'left' | null> {
  const path = join(directory, name)
  if (await linkIfFree(ownPath, path)) return 'free'
  const holder = await readHolder(path)
  // The holder has released the lock since the first attempt.
  if (holder === null) return (await linkIfFree(ownPath, path)) ? 'free' : null
  if (levelsLeft === 0 || (await isAlive(directory, holder))) return null
  const breakerName = `${name}.break`
  if ((await takeLock(directory, ownPath, breakerName, levelsLeft - 1)) === null) return null
  try {
    // Another process may have replaced the dead holder's file before this one got the breaker lock.
    if ((await readHolder(path))?.text !== holder.text) return (await linkIfFree(ownPath, path)) ? 'free' : null
    await replaceByLink(ownPath, path)
  } finally {
    await unlink(join(directory, breakerName))
  }
  const socket = socketOf(holder)
  if (socket !== null) await unlink(join(directory, socket)).catch(() => undefined)
  // After a reboot, no write of the dead holder is left in the page cache. So its lock counts as unused.
  return (await isOfThisBoot(holder)) ? 'left' : 'free'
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
  const lockId = randomBytes(8).toString('hex')
  const ownPath = `${path}.${lockId}`
  const socket = `${LOCK_NAME}.${lockId}.sock`
  // The socket comes first. Otherwise another process could read the lock, and take its holder for dead.
  const stopListening = await listenIn(directory, socket)
  const ownDescription = await describeThisProcess(stopListening === null ? lockId : socket)
  const release: DirectoryLock['release'] = async (how = 'in-order') => {
    if ((await readHolder(path))?.text === ownDescription) {
      if (how === 'in-order') await unlink(path)
      // Leave the file, so that the next holder inherits the lock. Without a socket, empty the file: its pid would
      // still show a running holder.
      else if (stopListening === null) await truncate(path)
    }
    await stopListening?.()
  }
  let outcome: 'free' | 'left' | null = null
  try {
    // The record is written under a name of its own, and then linked as the lock. So the lock is never half written.
    await writeFile(ownPath, ownDescription, { mode: PRIVATE_FILE, flag: 'wx' })
    outcome = await takeLock(directory, ownPath, LOCK_NAME, MAX_BREAKER_LEVELS)
    await unlink(ownPath)
  } catch (error) {
    await unlink(ownPath).catch(() => undefined)
    // An inherited lock is passed on as `in-doubt`, because the writes of its former holder may still not be durable.
    await release(outcome === 'left' ? 'in-doubt' : 'in-order').catch(() => undefined)
    // On a full disk, the caller must still learn that another process has the log.
    const holder = isDiskFullError(error) ? await readHolder(path).catch(() => null) : null
    throw holder !== null && (await isAlive(directory, holder)) ? busyError() : error
  }
  if (outcome === null) {
    await stopListening?.()
    throw busyError()
  }
  return { path, text: ownDescription, isInherited: outcome === 'left', release }
}
