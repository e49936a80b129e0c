import { existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  emitWarning,
  prepareDataDirectory,
  resolveDataDirectory,
  retryUntilDirectoryFree,
  syncDirectory,
  withCallerStack,
} from '@leastwise/base/node'
import type { SealedLog } from '../../contract/sealed-log.ts'
import { RaftLogError, type RaftLogErrorCode } from '../../errors.ts'
import { clearWrapper } from '../../keys/key-wrapper.ts'
import type { Clock, KeyStore } from '../../ports.ts'
import { isListening, listenIn } from '../disk/holder-socket.ts'
import { fileKeyStore } from '../keys/file-key-store.ts'
import { createUnlockKeys, type UnlockKeys } from '../keys/unlock-keys.ts'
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
  const log = await openLog({ ...options, wrapper: clearWrapper }).catch(() => null)
  if (log === null) return
  await log.close()
  throw new RaftLogError(
    'NOT_LOCKED',
    `the ${options.logId} is not locked; open it without an unlock key, then lock it`,
  )
}

/** A marker file that exists while a log is being created. */
const CREATION_MARKER_FILE = 'creating'

/**
 * Opens the log, or creates it if the directory never held one. A log that has lost files is refused, so that it does
 * not reopen empty.
 */
async function openOrCreateLog(directory: string, options: LogOptions): Promise<SealedLog> {
  const { directory: folder, logId: kind } = options
  const keys = join(directory, 'keys')
  const mark = join(directory, CREATION_MARKER_FILE)
  const log = await openLog(options).catch(async (error: unknown) => {
    if (hasLogErrorCode(error, 'KEYS_WRONG')) await refuseUnlockKeyIfNotLocked(options)
    if (!hasLogErrorCode(error, 'LOG_MISSING')) throw error
    if (!existsSync(mark) && (existsSync(keys) || (existsSync(folder) && readdirSync(folder).length > 0)))
      throw new RaftLogError(
        'LOG_MISSING',
        `the ${kind} has lost ${existsSync(keys) ? 'the files in its folder log' : 'its file keys'}; restore the whole directory, or remove it to start with an empty ${kind}`,
        { cause: error },
      )
    writeFileSync(mark, '', { mode: 0o600 })
    await syncDirectory(directory)
    return await createLog(options)
  })
  try {
    if (existsSync(mark)) {
      rmSync(mark, { force: true })
      await syncDirectory(directory)
    }
    return log
  } catch (error) {
    await log.close()
    throw error
  }
}

/** A log that is open only for reading has no lock file. Its process listens on this socket instead. */
const READER_SOCKET = 'reader.sock'

/** A log in a directory, which can be opened again until `release` is called. */
export interface DirectoryLog extends ReopenableLog {
  /** Whether the opening has changed the unlock key. */
  readonly hasNewKey: boolean
  /** Call it after the log was closed. */
  readonly release: () => Promise<void>
}

async function openWithKeys(
  kind: LogKind,
  directory: string,
  given: UnlockKeys | null,
  clock: Clock | undefined,
): Promise<DirectoryLog> {
  if (existsSync(join(directory, READER_SOCKET)) && (await isListening(directory, READER_SOCKET)))
    throw new RaftLogError('LOG_BUSY', 'the log is held by another process or handle; close that one first')
  const file = fileKeyStore(join(directory, 'keys'))
  let unlocking = given
  let wrapper = given?.opener ?? clearWrapper
  const keys: KeyStore = {
    load: file.load,
    save: async (ring, next) => {
      await file.save(ring, next)
      wrapper = next
    },
  }
  const place = { directory: join(directory, 'log'), clusterId: kind, logId: kind, keys, ...(clock && { clock }) }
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
  let hasNewKey = false
  let wasWritable = false
  const opened = await openReopenableLog({
    options: () => ({ ...place, wrapper }),
    openForWriting: async (isFirst) => {
      const log = await (isFirst ? openOrCreateLog(directory, { ...place, wrapper }) : openLog({ ...place, wrapper }))
      // A later repair drops only a write whose failure this process has reported.
      if (!wasWritable && log.repair !== null)
        emitWarning(
          `the last write of the ${kind} in ${directory} was incomplete or damaged, and is dropped; that is normal only after a crash or a full disk`,
          { code: 'LEASTWISE_LOG_REPAIRED' },
        )
      wasWritable = true
      hasNewKey ||= unlocking?.isLockedWithFormer() === true
      await unlocking?.lockWithNext(log).catch(async (error: unknown) => {
        await log.close().catch(() => undefined)
        throw error
      })
      unlocking?.forget()
      unlocking = null
      await unlisten()
      return log
    },
    // A Raft node that cannot write must not take part. A new journal has nothing to read.
    mayOpenForReading:
      kind === 'journal' && existsSync(join(directory, 'keys')) && !existsSync(join(directory, CREATION_MARKER_FILE)),
  })
  if (opened.startFailure !== null) {
    // The caller of a change of the key relies on it that the former key opens the log no more.
    if (given?.isLockedWithFormer() === true) {
      await opened.log.close().catch(() => undefined)
      throw opened.startFailure
    }
    await listen()
  }
  return {
    ...opened,
    hasNewKey,
    reopen: async () => {
      await listen()
      await opened.reopen()
    },
    release: async () => {
      unlocking?.forget()
      await unlisten()
    },
  }
}

/**
 * Opens the log in a directory that also holds its key file. With an unlock key, a new log is locked from the start.
 * With `[next, former]`, a log that is locked with `former` is locked with `next` before this function resolves.
 */
export async function openLogInDirectory(kind: LogKind, options: LogDirectoryOptions): Promise<DirectoryLog> {
  const { directory: path, unlockKey, waitForDirectoryMs, clock } = options
  if (unlockKey === undefined && 'unlockKey' in options)
    emitWarning(`unlockKey is undefined, so a new ${kind} in ${path} is not locked`)
  const given = unlockKey === undefined ? null : createUnlockKeys(unlockKey)
  try {
    const directory = resolveDataDirectory(path)
    prepareDataDirectory(directory, 'journal', RaftLogError)
    return await retryUntilDirectoryFree(
      { waitForDirectoryMs },
      async () => await openWithKeys(kind, directory, given, clock),
    )
  } catch (error) {
    given?.forget()
    throw withCallerStack(error, RaftLogError)
  }
}
