import { existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  prepareDataDirectory,
  resolveDataDirectory,
  retryUntilDirectoryFree,
  syncDirectory,
} from '@leastwise/base/node'
import { RaftLogError, type RaftLogErrorCode } from '../errors.ts'
import { clearWrapper } from '../keys/key-wrapper.ts'
import type { SealedLog } from '../sealed-log.ts'
import { fileKeyStore } from './file-key-store.ts'
import { createLog, type LogOptions, openLog } from './open-log.ts'
import { createUnlockKeys } from './unlock-keys.ts'

/** The kind of log in a directory. It is also the log's id, so a log of one kind never opens as the other kind. */
type LogKind = 'journal' | 'raft-storage'

/** Options of {@link openLogInDirectory}. */
export interface LogDirectoryOptions {
  readonly directory: string
  readonly unlockKey?: string | readonly string[] | undefined
  readonly waitForDirectoryMs?: number | undefined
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
    `the ${options.logId} is not locked; open it without an unlock key${options.logId === 'journal' ? ', then lock it' : ''}`,
  )
}

/** A marker file that exists while a log is being created. */
const CREATION_MARKER_FILE = 'creating'

/**
 * Opens the log, or creates it if the directory never held one. A log that has lost files is refused, so that it does
 * not reopen empty.
 */
async function openOrCreateLog(kind: LogKind, directory: string, wrapper: LogOptions['wrapper']): Promise<SealedLog> {
  const [folder, keys, mark] = [join(directory, 'log'), join(directory, 'keys'), join(directory, CREATION_MARKER_FILE)]
  const options = {
    directory: folder,
    clusterId: kind,
    logId: kind,
    keys: fileKeyStore(keys),
    wrapper,
  }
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

/**
 * Opens the log in a directory that also holds its key file. With an unlock key, a new log is locked from the start.
 * With `[next, former]`, a log that is locked with `former` is locked with `next` before this function resolves.
 */
export async function openLogInDirectory(kind: LogKind, options: LogDirectoryOptions): Promise<SealedLog> {
  const { directory: path, unlockKey, waitForDirectoryMs } = options
  if (unlockKey === undefined && 'unlockKey' in options)
    process.emitWarning(`unlockKey is undefined, so a new ${kind} in ${path} is not locked`)
  const given = unlockKey === undefined ? null : createUnlockKeys(unlockKey)
  try {
    const directory = resolveDataDirectory(path)
    prepareDataDirectory(directory, 'journal', RaftLogError)
    const log = await retryUntilDirectoryFree(
      { waitForDirectoryMs },
      async () => await openOrCreateLog(kind, directory, given?.opener ?? clearWrapper),
    )
    await given?.lockWithNext(log).catch(async (error: unknown) => {
      await log.close()
      throw error
    })
    return log
  } finally {
    given?.forget()
  }
}
