// Opens the directory of a journal or a Raft storage: the file `keys` with the wrapped data key, and the folder `log`.
// A directory that has lost one of them is refused, because an empty log would forget votes and entries.
//
// A log is locked if an unlock key wraps its data key. The lock file is something else: it keeps other processes out.
//
// With a pair of unlock keys, the opening also locks the log with the new key. On a full disk, an existing journal
// opens only for reading. After that, or after a failed write, `reopen` tries to open the log for writing again.

import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { withCallerStack } from '@leastwise/base/node/caller-stack.ts'
import { syncDirectory } from '@leastwise/base/node/replace-atomically.ts'
import { unsetUnlockKeyError } from '@leastwise/base/node/unlock-key.ts'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import type { SealedLog } from '@leastwise/raftlog/contract/sealed-log.ts'
import { RaftLogError, type RaftLogErrorCode } from '@leastwise/raftlog/errors.ts'
import { clearWrapper } from '@leastwise/raftlog/keys/key-wrapper.ts'
import type { Clock, KeyWrapper } from '@leastwise/raftlog/ports.ts'
import { resolveDataDirectory } from '@leastwise/storage/directory/adopt-directory.ts'
import { prepareDataDirectory } from '@leastwise/storage/directory/data-directory.ts'
import { openDirectories } from '@leastwise/storage/directory/open-directories.ts'
import { retryUntilDirectoryFree } from '@leastwise/storage/directory/wait-for-directory.ts'
import { isListening, listenIn } from '../disk/holder-socket.ts'
import { createUnlockKeys, type UnlockKeys } from '../keys/node/unlock-keys.ts'
import { directoryKeys } from './directory-keys.ts'
import { createLog, type LogOptions, openLog } from './open-log.ts'
import { openReopenableLog, type ReopenableLog } from './reopenable-log.ts'

/** The kind of log in a directory. It is also the log's id, so a log of one kind never opens as the other kind. */
type LogKind = 'journal' | 'raft-storage'

/** Options of {@link openLogInDirectory}. */
export interface LogDirectoryOptions {
  readonly directory: string
  readonly unlockKey?: string | readonly string[] | undefined
  readonly waitForDirectoryMs?: number | undefined
  readonly clock?: Clock | undefined
}

const hasLogErrorCode = (error: unknown, code: RaftLogErrorCode): boolean =>
  error instanceof RaftLogError && error.code === code

/**
 * Throws `NOT_LOCKED` if an unlock key was given for a log that is not locked. Without this check, the log would
 * report that the key is wrong.
 */
async function refuseUnlockKeyIfNotLocked(options: LogOptions): Promise<void> {
  // `clearWrapper` needs no unlock key. So this opening succeeds only if the log is not locked.
  const log = await openLog({ ...options, wrapper: clearWrapper }).catch(() => null)
  if (log === null) return
  await log.close()
  throw new RaftLogError(
    'NOT_LOCKED',
    `the ${options.logId} is not locked; open it without an unlock key, then lock it`,
  )
}

/**
 * A file of this name exists while a log is being created. It tells an interrupted creation from a log that has lost
 * files.
 */
const CREATION_MARKER_FILE = 'creating'

/** Creates the log, unless the directory has the remains of one whose creation was completed. */
async function createIfNeverUsed(directory: string, options: LogOptions, cause: unknown): Promise<SealedLog> {
  const { directory: logFolder, logId: kind } = options
  const markerPath = join(directory, CREATION_MARKER_FILE)
  const hasKeys = existsSync(join(directory, 'keys'))
  const isHalfCreated = existsSync(markerPath)
  if (!isHalfCreated && (hasKeys || (existsSync(logFolder) && readdirSync(logFolder).length > 0))) {
    const lostPart = hasKeys ? 'the files in its folder log' : 'its file keys'
    throw new RaftLogError(
      'LOG_MISSING',
      `the ${kind} has lost ${lostPart}; restore the whole directory, or remove it to start with an empty ${kind}`,
      { cause },
    )
  }
  writeFileSync(markerPath, '', { mode: 0o600 })
  // The application's directory has passed the check of its place. `createLog` would repeat it for a missing folder.
  mkdirSync(logFolder, { recursive: true, mode: 0o700 })
  await syncDirectory(directory)
  return await createLog(options)
}

async function openOrCreateLog(directory: string, options: LogOptions): Promise<SealedLog> {
  const markerPath = join(directory, CREATION_MARKER_FILE)
  const log = await openLog(options).catch(async (error: unknown) => {
    if (hasLogErrorCode(error, 'KEYS_WRONG')) await refuseUnlockKeyIfNotLocked(options)
    if (!hasLogErrorCode(error, 'LOG_MISSING')) throw error
    return await createIfNeverUsed(directory, options, error)
  })
  try {
    if (existsSync(markerPath)) {
      rmSync(markerPath, { force: true })
      await syncDirectory(directory)
    }
    return log
  } catch (error) {
    await log.close()
    throw error
  }
}

/** A log that is open only for reading has no lock file. Its process keeps others out by listening on this socket. */
const READER_SOCKET = 'reader.sock'

function createReaderSocket(directory: string): Record<'listen' | 'unlisten', () => Promise<void>> {
  let stopListening: (() => Promise<void>) | null = null
  const listen = async (): Promise<void> => {
    if (stopListening !== null) return
    rmSync(join(directory, READER_SOCKET), { force: true })
    stopListening = await listenIn(directory, READER_SOCKET)
  }
  const unlisten = async (): Promise<void> => {
    const stop = stopListening
    stopListening = null
    await stop?.()
  }
  return { listen, unlisten }
}

/** A log in a directory, which can be opened again until `release` is called. */
export interface DirectoryLog extends ReopenableLog {
  /** Whether the opening has changed the unlock key. */
  readonly hasNewKey: boolean
  /** Call it after the log was closed. */
  readonly release: () => Promise<void>
}

/**
 * Returns a function that gives the options for the next opening. Their wrapper is the one with which the key file was
 * last saved, so that a reopening after a change of the unlock key uses the new key.
 */
function trackLogOptions(
  kind: LogKind,
  directory: string,
  firstWrapper: KeyWrapper,
  clock: Clock | undefined,
): (use: 'read' | 'write') => LogOptions {
  const { keys, keysForReading, wrapper } = directoryKeys(directory, firstWrapper)
  const fixed = { directory: join(directory, 'log'), clusterId: kind, logId: kind, ...(clock && { clock }) }
  return (use) => ({ ...fixed, keys: use === 'read' ? keysForReading : keys, wrapper: wrapper() })
}

interface OpenerOptions {
  readonly kind: LogKind
  readonly directory: string
  readonly unlockKeys: UnlockKeys | null
  readonly currentOptions: (use: 'write') => LogOptions
  /** Closes the reader's socket. */
  readonly unlisten: () => Promise<void>
}

/** Makes each opening for writing. The first one also locks the log with the new unlock key, and wipes both keys. */
function createOpener({ kind, directory, unlockKeys, currentOptions, unlisten }: OpenerOptions) {
  /** The application's unlock keys, until they are used and wiped. */
  let pendingKeys = unlockKeys
  let hasNewKey = false
  let wasWritable = false
  const openForWriting = async (isFirst: boolean): Promise<SealedLog> => {
    const options = currentOptions('write')
    const log = isFirst ? await openOrCreateLog(directory, options) : await openLog(options)
    // `log.repair` says that the opening has dropped an incomplete last write. Only the first opening warns of that.
    // A later one drops only a write whose failure this process has reported already.
    if (!wasWritable && log.repair !== null)
      emitWarning(
        `the last write of the ${kind} in ${directory} was incomplete or damaged, and is dropped; that is normal only after a crash or a full disk`,
        { code: 'LEASTWISE_LOG_REPAIRED' },
      )
    wasWritable = true

    // The opening has used a wrapper that knows both keys of a pair. From here on, only the new key locks the log.
    hasNewKey ||= pendingKeys?.isLockedWithFormer() === true
    await pendingKeys?.lockWithNext(log).catch(async (error: unknown) => {
      await log.close().catch(() => undefined)
      throw error
    })
    pendingKeys?.forget()
    pendingKeys = null

    // The lock file keeps other processes out now, so the reader's socket is not needed.
    await unlisten()
    return log
  }
  return { openForWriting, hasNewKey: () => hasNewKey, forgetKeys: () => pendingKeys?.forget() }
}

const isFullyCreated = (directory: string): boolean =>
  existsSync(join(directory, 'keys')) && !existsSync(join(directory, CREATION_MARKER_FILE))

/** Makes one attempt to open the directory. Throws `LOG_BUSY` while another process has it. */
async function openWithKeys(
  kind: LogKind,
  directory: string,
  unlockKeys: UnlockKeys | null,
  clock: Clock | undefined,
): Promise<DirectoryLog> {
  if (existsSync(join(directory, READER_SOCKET)) && (await isListening(directory, READER_SOCKET)))
    throw new RaftLogError('LOG_BUSY', 'the log is held by another process or handle; close that one first')
  const currentOptions = trackLogOptions(kind, directory, unlockKeys?.opener ?? clearWrapper, clock)
  const { listen, unlisten } = createReaderSocket(directory)
  const opener = createOpener({ kind, directory, unlockKeys, currentOptions, unlisten })
  const reopenable = await openReopenableLog({
    options: () => currentOptions('read'),
    openForWriting: opener.openForWriting,
    // On a full disk, an existing journal opens for reading.
    // A Raft node that cannot write must not take part. A new journal has nothing to read.
    mayOpenForReading: kind === 'journal' && isFullyCreated(directory),
  })
  if (reopenable.startFailure !== null) {
    // The log is open only for reading, so its key has not changed. The caller must not believe that it has.
    if (unlockKeys?.isLockedWithFormer() === true) {
      await reopenable.log.close().catch(() => undefined)
      throw reopenable.startFailure
    }
    await listen()
  }
  return {
    ...reopenable,
    hasNewKey: opener.hasNewKey(),
    reopen: async () => {
      // Reopening gives up the lock file, and may end read-only. The socket keeps other processes out meanwhile.
      await listen()
      await reopenable.reopen()
    },
    release: async () => {
      opener.forgetKeys()
      await unlisten()
    },
  }
}

/** Hides the log and its key from each program that a worker starts between the start of `open` and the release. */
async function hideFromPrograms(directory: string, open: () => Promise<DirectoryLog>): Promise<DirectoryLog> {
  const held = { directory }
  openDirectories().add(held)
  const opened = await open().catch((error: unknown) => {
    openDirectories().delete(held)
    throw error
  })
  return {
    ...opened,
    release: async () => {
      openDirectories().delete(held)
      await opened.release()
    },
  }
}

/**
 * Opens the log in a directory that also holds its key file. With an unlock key, a new log is locked from the start.
 * With `[next, former]`, a log that is locked with `former` is locked with `next` before this function resolves.
 */
export async function openLogInDirectory(kind: LogKind, options: LogDirectoryOptions): Promise<DirectoryLog> {
  const { directory: path, unlockKey, waitForDirectoryMs, clock } = options
  const unlockKeys = unlockKey === undefined ? null : createUnlockKeys(unlockKey)
  try {
    const directory = resolveDataDirectory(path)
    const isKeyUnset = unlockKey === undefined && 'unlockKey' in options
    if (isKeyUnset && !isFullyCreated(directory))
      throw unsetUnlockKeyError(kind === 'journal' ? 'openJournal' : 'openRaftStorage')
    prepareDataDirectory(directory, 'journal', RaftLogError, directory, 'keys')
    const open = async (): Promise<DirectoryLog> => await openWithKeys(kind, directory, unlockKeys, clock)
    return await hideFromPrograms(directory, async () => await retryUntilDirectoryFree({ waitForDirectoryMs }, open))
  } catch (error) {
    unlockKeys?.forget()
    throw withCallerStack(error, RaftLogError)
  }
}
