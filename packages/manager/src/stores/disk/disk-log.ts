import { open, rm } from 'node:fs/promises'
import { isDiskFullError, systemRandom } from '@leastwise/base/node'
import { asError } from '@leastwise/contract'
import {
  type Anchoring,
  acceptRolledBackLog,
  type DerivedKeyWrapper,
  type LogFiles,
  RaftLogError,
  type SealedLog,
} from '@leastwise/raftlog/internal'
import { type LogOptions, nodeFiles, openLog } from '@leastwise/raftlog/node/internal'
import { rethrowWithRollbackHint } from '../../founding/rollback-refusal.ts'
import type { ManagerKeys } from '../../keys/manager-keys.ts'

// Limit (Members): free space with which a manager takes changes again after a full disk | $ | `DISK_FULL`
const TEST_WRITE_BYTES = 131_072

/** Options of {@link openDiskLog}. */
export interface DiskLogOptions extends Pick<LogOptions, 'clusterId' | 'directory' | 'logId'> {
  readonly keys: ManagerKeys
  /** The wrapper of the unlock key, or null. It wipes that key once the key file is encrypted again. */
  readonly wrapper: DerivedKeyWrapper | null
  readonly anchoring: Anchoring | null
  /** If true, a log on a full disk is opened for reading. */
  readonly mayOpenForReading: boolean
}

/** The log in a manager's directory, which can be opened again after a failed write. */
export interface DiskLog {
  /** Always refers to the newest opening. */
  readonly log: SealedLog
  /** The reason why the first opening is only for reading, or null. */
  readonly startFailure: Error | null
  /** Rejects if the disk refuses a small write, or if the anchor does not answer. It does not touch the log. */
  readonly testWrite: () => Promise<void>
  /** Closes the log, and opens it with all checks of a start. If that fails, the log is opened for reading. */
  readonly reopen: () => Promise<void>
}

const doNothing = (): Promise<void> => Promise.resolve()
const refuseWrite = (): Promise<never> =>
  Promise.reject(new RaftLogError('DISK_FULL', 'the log is open only for reading; make room on its disk'))

/** Even the lock file needs room. The manager's socket keeps a second manager out of the directory. */
function createReadOnlyFiles(directory: string): LogFiles {
  const { enter, list, open } = nodeFiles(directory)
  return {
    enter,
    list,
    open,
    lock: () => Promise.resolve(doNothing),
    create: refuseWrite,
    rename: refuseWrite,
    truncate: doNothing,
    remove: doNothing,
    syncDirectory: doNothing,
  }
}

/** Verifies the log against the anchor. The anchor does not move, because the newest entries may not be durable. */
const openForReading = async ({ anchoring, keys, ...options }: LogOptions): Promise<SealedLog> =>
  await openLog({
    ...options,
    files: createReadOnlyFiles(options.directory),
    keys: { load: keys.load, save: doNothing },
    ...(anchoring === undefined
      ? {}
      : { anchoring: { anchor: { read: async (given) => await anchoring.anchor.read(given), advance: doNothing } } }),
  })

/** The bytes are random, because a file system may compress zeros. */
async function writeAndRemove(path: string): Promise<void> {
  await rm(path, { force: true })
  const file = await open(path, 'wx', 0o600)
  try {
    for (let written = 0; written < TEST_WRITE_BYTES; written += 65_536)
      await file.writeFile(systemRandom.bytes(65_536))
    await file.datasync()
  } finally {
    await file.close().finally(async () => await rm(path, { force: true }))
  }
}

/** Opens the log in a manager's directory. */
export async function openDiskLog(options: DiskLogOptions): Promise<DiskLog> {
  const { directory, clusterId, logId, keys, anchoring } = options
  let unlocking = options.wrapper
  const optionsWith = (anchored: Anchoring | null): LogOptions => ({
    directory,
    clusterId,
    logId,
    keys: keys.keyStore,
    wrapper: keys.wrapper(),
    ...(anchored === null ? {} : { anchoring: anchored }),
  })
  const openForWriting = async (anchored: Anchoring | null): Promise<SealedLog> => {
    const log = await openLog(optionsWith(anchored))
    try {
      // One write encrypts the whole key file again, with a derived key that is used for nothing else.
      if (unlocking !== null) await log.rewrap(unlocking)
    } catch (error) {
      await log.close().catch(() => undefined)
      throw error
    }
    unlocking?.forget()
    unlocking = null
    return log
  }

  // An operator accepts a rollback for one start, and not for a later opening.
  const { [acceptRolledBackLog]: accepted, ...rest } = anchoring ?? {}
  const strict = anchoring === null ? null : { ...rest, anchor: anchoring.anchor }
  let startFailure: Error | null = null
  let current = await openForWriting(anchoring)
    .catch(async (error: unknown) => {
      if (!options.mayOpenForReading || accepted !== undefined || !isDiskFullError(error)) throw error
      startFailure = asError(error)
      return await openForReading(optionsWith(strict))
    })
    .catch(rethrowWithRollbackHint)

  const replaceWith = async (next: SealedLog): Promise<void> => {
    if (next.lastIndex < current.lastIndex) {
      await next.close()
      throw new RaftLogError('LOG_GAP', 'the log has lost entries while the manager ran; restart the manager')
    }
    current = next
  }
  return {
    log: new Proxy(current, { get: (_, name): unknown => Reflect.get(current, name) }),
    startFailure,
    testWrite: async () => {
      await writeAndRemove(`${directory}.test`)
      await anchoring?.anchor.read()
    },
    reopen: async () => {
      await current.close().catch(() => undefined)
      try {
        await replaceWith(await openForWriting(strict))
      } catch (error) {
        // A backup needs a log that can be read.
        await openForReading(optionsWith(strict))
          .then(replaceWith)
          .catch(() => undefined)
        throw error
      }
    },
  }
}
