import { parseFileName } from '@leastwise/log/files/file-names.ts'
import { type LogContext, proveHeader } from '@leastwise/log/files/log-context.ts'
import { RESTORE_MARK_NAME } from '@leastwise/log/files/restore-mark.ts'
import { openLogKeys } from '@leastwise/log/keys/log-keys.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { decodeHeader, MAX_HEADER_BYTES } from '@leastwise/raftlog/format/file-header.ts'
import type {
  CipherSuite,
  DataKeyCache,
  KeyStore,
  KeyWrapper,
  LogFiles,
  RandomSource,
  ReadHandle,
} from '@leastwise/raftlog/ports.ts'
import { mendHeader } from './mend-header.ts'
import { isSalvageName } from './salvage-name.ts'

/** The keys with which `inspectLog`, `verifyLog` and `repairLog` decrypt the files of a log. */
export interface ToolKeys {
  /** The store of the log's key ring. It is only read. */
  readonly store: Pick<KeyStore, 'load'>
  readonly wrapper: KeyWrapper
  readonly cache: DataKeyCache
  readonly random: RandomSource
}

/**
 * The cluster id and log id that the files must have. An id that is omitted is taken from the first authentic file, and
 * appears in the report.
 */
export interface ToolIdentity {
  readonly clusterId?: string | undefined
  readonly logId?: string | undefined
}

/** Creates the `LOG_MISSING` error for a directory that holds no file of a log. */
export const noLogHere = (): RaftLogError =>
  new RaftLogError('LOG_MISSING', 'directory holds no log; give the one with the files that end with .log')

/**
 * Checks that a directory exists, is safe, and holds files of a log.
 *
 * @throws {@link RaftLogError} `LOG_MISSING` if it does not exist or holds no such file, `DIRECTORY_UNSAFE`.
 */
export async function enterLog(files: LogFiles): Promise<void> {
  if (!(await files.enter({ create: false }))) {
    throw new RaftLogError('LOG_MISSING', 'the log directory does not exist; check its path')
  }
  const isOurs = (name: string): boolean =>
    parseFileName(name) !== null || isSalvageName(name) || name === RESTORE_MARK_NAME
  if ((await files.list()).some(isOurs)) return
  throw noLogHere()
}

/**
 * Locks the directory of a log, and returns the function that releases the lock. Returns null if `lock` is `none`.
 *
 * @throws {@link RaftLogError} `LOG_BUSY`, or `DIRECTORY_UNWRITABLE` if the lock file cannot be written.
 */
export async function lockForReading(
  files: LogFiles,
  lock: 'taken' | 'none' = 'taken',
): Promise<Awaited<ReturnType<LogFiles['lock']>> | null> {
  if (lock === 'none') return null
  try {
    return await files.lock()
  } catch (error) {
    if (!(error instanceof RaftLogError && error.code === 'DIRECTORY_UNWRITABLE')) throw error
    throw new RaftLogError(
      'DIRECTORY_UNWRITABLE',
      'log cannot be locked, since its directory cannot be written; if nothing else uses the log, skip the lock (--no-lock)',
      { cause: error },
    )
  }
}

/** Returns the names of segment files and snapshot files among `names`, sorted. */
export const logFileNames = (names: readonly string[]): readonly string[] =>
  names.filter((name) => ['segment', 'snapshot'].includes(parseFileName(name)?.kind ?? '')).sort()

const sealedStore = ({ load }: Pick<KeyStore, 'load'>): KeyStore => ({
  load,
  save: () => Promise.reject(new TypeError('a read-only tool cannot change the key ring')),
})

/**
 * Returns the cluster id and log id of the first file that a key of the ring authenticates.
 *
 * If no file is authentic, it returns the unverified ids of the first readable header. With a wrong key ring, each file
 * is then reported for its unknown key, and not as a file of another log.
 */
async function provenIdentity(
  log: LogContext,
  names: readonly string[],
): Promise<{ readonly clusterId: string; readonly logId: string } | null> {
  let claimed: { readonly clusterId: string; readonly logId: string } | null = null
  for (const name of names) {
    let handle: ReadHandle | null = null
    try {
      handle = await log.files.open(name)
      if (handle === null) continue
      const { clusterId, logId } = decodeHeader(await handle.read(0, MAX_HEADER_BYTES), name, log.suite)
      claimed ??= { clusterId, logId }
      await proveHeader({ ...log, clusterId, logId }, handle, name)
      return { clusterId, logId }
    } catch (error) {
      if (!(error instanceof RaftLogError)) throw error
      const mended = handle === null ? null : await mendHeader(log, handle, name)
      if (mended !== null) return mended.header
    } finally {
      await handle?.close()
    }
  }
  return claimed
}

/**
 * Opens the keys of a log for reading.
 *
 * @throws {@link RaftLogError} `KEYS_LOCKED`, `KEYS_WRONG`, `KEYS_MALFORMED`, or `LOG_MISSING` if there is no ring.
 */
export async function openForReading(
  { files, suite }: { readonly files: LogFiles; readonly suite: CipherSuite },
  { store, wrapper, cache, random }: ToolKeys,
  identity: ToolIdentity,
): Promise<LogContext> {
  const keys = await openLogKeys({ store: sealedStore(store), wrapper, cache, random, suite, owner: null })
  const log: LogContext = { files, suite, random, keys, clusterId: '', logId: '' }
  const { clusterId, logId } = identity
  if (clusterId !== undefined && logId !== undefined) return { ...log, clusterId, logId }
  const names = await files.list()
  const proven = await provenIdentity(log, [...logFileNames(names), ...names.filter(isSalvageName).sort()])
  return { ...log, clusterId: clusterId ?? proven?.clusterId ?? '', logId: logId ?? proven?.logId ?? '' }
}
