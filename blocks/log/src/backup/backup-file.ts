// Writes the backup of a log to a file, and reads it again.
//
// A backup is written under a temporary name, and is renamed only after its flush. So a crash leaves no half backup.

import { constants } from 'node:fs'
import { type FileHandle, open, rename, unlink } from 'node:fs/promises'
import { dirname } from 'node:path'
import { syncFile } from '@leastwise/base/node/platform.ts'
import { syncDirectory } from '@leastwise/base/node/replace-atomically.ts'
import type { BackupReceipt } from '@leastwise/raftlog/backup/create-backup.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { guarded, ifThere, isPresent } from '@leastwise/raftlog/node/system-error.ts'

const PRIVATE_FILE = 0o600
const READ_BYTES = 256 * 1024

const existsError = (): RaftLogError =>
  new RaftLogError('LOG_EXISTS', 'there is a file with this name already; give another name')

const unfinishedError = (): RaftLogError =>
  new RaftLogError(
    'LOG_EXISTS',
    'there is an unfinished backup with this name and .part added; if no backup is running, remove that file',
  )

async function refuseExisting(path: string): Promise<void> {
  const found = await guarded(async () => await ifThere(open(path, constants.O_RDONLY | constants.O_NOFOLLOW)))
  await found?.close()
  if (found !== null) throw existsError()
}

/** Creates the temporary file of a backup, unless an unfinished backup has it. */
function createTemporary(temporary: string): Promise<FileHandle> {
  return guarded(async () => {
    // The file is created exclusively, so that two backups cannot write to the same file.
    const flags = constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | constants.O_NOFOLLOW
    return await open(temporary, flags, PRIVATE_FILE).catch((error: unknown) => {
      throw isPresent(error) ? unfinishedError() : error
    })
  })
}

/**
 * Writes a backup to a new file of mode 0600. The file appears under `path` only when it is complete and durable.
 *
 * @param path - The path of the file, which must not exist. Its directory must exist.
 * @param pieces - The generator that `createBackup` returns.
 * @returns The receipt of the backup.
 * @throws {@link RaftLogError} `LOG_EXISTS` if the file, or an unfinished backup for this path, exists; `DISK_FULL`,
 *   `DIRECTORY_UNWRITABLE`, `LOG_FAILED`, and the errors of `createBackup`.
 *
 * @example
 * ```ts
 * import { clearWrapper, createBackup, unlockKeyWrapper } from 'leastwise/raftlog'
 * import { createLog, fileKeyStore, nodeCipherSuite, systemRandom, writeBackupFile } from 'leastwise/raftlog/node'
 *
 * const ids = { clusterId: 'my-cluster', logId: 'node-1', keys: fileKeyStore('keys') }
 * await using log = await createLog({ ...ids, directory: 'log', wrapper: clearWrapper })
 *
 * const wrapper = unlockKeyWrapper(systemRandom.bytes(32), systemRandom) // A restore needs these 32 bytes.
 * const options = () => ({ ...ids, wrapper, suite: nodeCipherSuite, random: systemRandom, now: Date.now() })
 * const { digest } = await writeBackupFile('monday.backup', createBackup(log, options())) // for `restoreLog`
 * await assert.rejects(writeBackupFile('monday.backup', createBackup(log, options())), { code: 'LOG_EXISTS' })
 * ```
 */
export async function writeBackupFile(
  path: string,
  pieces: AsyncGenerator<Uint8Array, BackupReceipt, void>,
): Promise<BackupReceipt> {
  const temporary = `${path}.part`
  try {
    await refuseExisting(path)
    const handle = await createTemporary(temporary)
    try {
      // Another backup may have finished since the first check. From now on, none can.
      await refuseExisting(path)
      // The generator yields the bytes, and then returns the receipt, which `for await` would drop.
      let step = await pieces.next()
      while (step.done !== true) {
        const piece = step.value
        await guarded(async () => {
          await handle.writeFile(piece)
        })
        step = await pieces.next()
      }
      const receipt = step.value
      await guarded(async () => {
        await syncFile(handle)
        await rename(temporary, path)
        await syncDirectory(dirname(path))
      })
      return receipt
    } catch (error) {
      await unlink(temporary).catch(() => undefined)
      throw error
    } finally {
      await handle.close()
    }
  } finally {
    // After a failure, this lets the generator release what it holds.
    await pieces.return(undefined as never)
  }
}

/**
 * Reads a backup file in chunks, as the input of `restoreLog` or `verifyBackup`. It follows a symbolic link.
 *
 * @throws {@link RaftLogError} `LOG_MISSING` if the file does not exist; `DIRECTORY_UNWRITABLE` or `LOG_FAILED`.
 *
 * @example
 * ```ts
 * import { clearWrapper, createBackup, unlockKeyWrapper } from 'leastwise/raftlog'
 * import { createLog, fileKeyStore, nodeCipherSuite } from 'leastwise/raftlog/node'
 * import { readBackupFile, systemRandom, writeBackupFile } from 'leastwise/raftlog/node'
 * import { verifyBackup } from 'leastwise/raftlog/parts'
 *
 * const ids = { clusterId: 'my-cluster', logId: 'node-1', keys: fileKeyStore('keys') }
 * await using log = await createLog({ ...ids, directory: 'log', wrapper: clearWrapper })
 * const wrapper = unlockKeyWrapper(systemRandom.bytes(32), systemRandom)
 * const options = () => ({ ...ids, wrapper, suite: nodeCipherSuite, random: systemRandom, now: Date.now() })
 * const { digest } = await writeBackupFile('monday.backup', createBackup(log, options()))
 *
 * // The digest proves that the file is unchanged, also without the key.
 * await verifyBackup(readBackupFile('monday.backup'), { suite: nodeCipherSuite, digest })
 * ```
 */
export async function* readBackupFile(path: string): AsyncGenerator<Uint8Array<ArrayBuffer>, void, void> {
  const handle = await guarded(async () => {
    const found = await ifThere(open(path, constants.O_RDONLY))
    if (found === null)
      throw new RaftLogError('LOG_MISSING', 'there is no file with this name; give the path of the backup')
    return found
  })
  try {
    for (;;) {
      const piece = new Uint8Array(READ_BYTES)
      const { bytesRead } = await guarded(async () => await handle.read(piece, 0, READ_BYTES, null))
      if (bytesRead === 0) return
      yield piece.subarray(0, bytesRead)
    }
  } finally {
    await handle.close()
  }
}
