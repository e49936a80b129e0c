// A log stops for good after a failed write. This file lets its owner replace it with a new opening, once the disk
// works again. A new opening with fewer entries is refused, because those entries were acknowledged.
//
// An opening is one result of `openLog`. While the disk is full, an opening that only reads can take its place.

import { open, rm } from 'node:fs/promises'
import { asError } from '@leastwise/base'
import { systemRandom } from '@leastwise/base/node/crypto.ts'
import { syncFile } from '@leastwise/base/node/platform.ts'
import type { SealedLog } from '@leastwise/raftlog/contract/sealed-log.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import type { LogFiles } from '@leastwise/raftlog/ports.ts'
import { isDiskFullError } from '@leastwise/storage/directory/data-directory.ts'
import { nodeFiles } from '../disk/node-files.ts'
import { type LogOptions, openLog } from './open-log.ts'

// Limit: free space with which a manager or a journal takes changes again after a full disk. Beyond it: `DISK_FULL`.
const TEST_WRITE_BYTES = 131_072

/** Options of {@link openReopenableLog}. */
export interface ReopenableLogOptions {
  /** Returns the options for reading the log, with the key wrapper that is current. */
  readonly options: () => LogOptions
  /** `isFirst` is true at the start, when the log may still have to be created. */
  readonly openForWriting: (isFirst: boolean) => Promise<SealedLog>
  /** If true, a log on a full disk is opened for reading. */
  readonly mayOpenForReading: boolean
}

/** A log in a directory, which can be opened again after a failed write. */
export interface ReopenableLog {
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

/**
 * Returns the log's files in a form that writes nothing. It takes no lock, because even the lock file needs room. So
 * the caller must keep a second process out of the directory.
 */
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

/**
 * Opens the log without any write. The log is still verified against its rollback anchor, the outside record of how far
 * it has come. The anchor does not move, because the newest entries may not be durable.
 */
const openForReading = async ({ anchoring, keys, ...options }: LogOptions): Promise<SealedLog> =>
  await openLog({
    ...options,
    files: createReadOnlyFiles(options.directory),
    keys: { load: async () => await keys.load(), save: doNothing },
    ...(anchoring === undefined
      ? {}
      : {
          anchoring: {
            anchor: { read: async (readOptions) => await anchoring.anchor.read(readOptions), advance: doNothing },
          },
        }),
  })

/** Tests that the disk has room. The bytes are random, because a file system may compress zeros. */
async function writeAndRemove(path: string): Promise<void> {
  await rm(path, { force: true })
  const file = await open(path, 'wx', 0o600)
  try {
    for (let writtenBytes = 0; writtenBytes < TEST_WRITE_BYTES; writtenBytes += 65_536)
      await file.writeFile(systemRandom.bytes(65_536))
    await syncFile(file, 'data')
  } finally {
    await file.close().finally(async () => await rm(path, { force: true }))
  }
}

/** Opens the log of a manager or a journal. */
export async function openReopenableLog(givenOptions: ReopenableLogOptions): Promise<ReopenableLog> {
  const { options, openForWriting } = givenOptions
  let startFailure: Error | null = null
  let currentLog = await openForWriting(true).catch(async (error: unknown) => {
    if (!givenOptions.mayOpenForReading || !isDiskFullError(error)) throw error
    startFailure = asError(error)
    return await openForReading(options())
  })

  const replaceWith = async (nextLog: SealedLog): Promise<void> => {
    if (nextLog.lastIndex < currentLog.lastIndex) {
      await nextLog.close()
      throw new RaftLogError('LOG_GAP', 'the log has lost entries while it was open; restart the program')
    }
    currentLog = nextLog
  }
  return {
    // The owner keeps this one object, and each use of it reaches the newest opening.
    log: new Proxy(currentLog, { get: (_, name): unknown => Reflect.get(currentLog, name) }),
    startFailure,
    testWrite: async () => {
      const { directory, anchoring } = options()
      await writeAndRemove(`${directory}.test`)
      // The result is not needed. This only tests that the anchor answers, because an opening must read it.
      await anchoring?.anchor.read()
    },
    reopen: async () => {
      await currentLog.close().catch(() => undefined)
      try {
        await replaceWith(await openForWriting(false))
      } catch (error) {
        // A backup needs a log that can be read.
        await openForReading(options())
          .then(replaceWith)
          .catch(() => undefined)
        throw error
      }
    },
  }
}
