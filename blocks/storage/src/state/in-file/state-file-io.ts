// The system calls on the state file of a block. No call follows a symbolic link or blocks on a pipe, and each write is
// durable when it resolves.

import { closeSync, constants, openSync, writeFile } from 'node:fs'
import { open } from 'node:fs/promises'
import { errorCodeOf } from '@leastwise/base/errors/coded-errors.ts'
import { DURABLE_WRITES_FLAG, hasModeBits, syncDescriptor, syncFile } from '@leastwise/base/node/platform.ts'
import { replaceAtomically } from '@leastwise/base/node/replace-atomically.ts'
import type { Block } from '../../block/open-block.ts'
import { isDiskFullError } from '../../directory/data-directory.ts'

/** Reads a state file, or returns null if it is missing. */
export async function readIfPresent({ name, Refusal }: Block, path: string): Promise<Buffer | null> {
  // A pipe in the place of the file must not block the reader.
  const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK
  const file = await open(path, flags).catch((error: unknown) => {
    if (errorCodeOf(error) === 'ENOENT') return null
    throw errorCodeOf(error) === 'ELOOP'
      ? new Refusal('KEY_FILE_UNSAFE', `${name}.state is a symbolic link; put the file itself there`)
      : error
  })
  if (file === null) return null
  try {
    const stats = await file.stat()
    if (!stats.isFile() || hasModeBits(stats, 0o077))
      throw new Refusal(
        'KEY_FILE_UNSAFE',
        `${name}.state is not a regular file that only this user can access; run chmod 600 on it`,
      )
    return await file.readFile()
  } finally {
    await file.close()
  }
}

/**
 * Opens the file for each record. A descriptor that stayed open would go on writing to a deleted file. Opening and
 * closing do not wait for the disk, and take less time than a call on the thread pool.
 */
export async function appendDurably(path: string, line: string): Promise<void> {
  const file = openSync(
    path,
    constants.O_WRONLY | constants.O_APPEND | constants.O_NOFOLLOW | constants.O_NONBLOCK | DURABLE_WRITES_FLAG,
  )
  try {
    await new Promise<void>((resolve, reject) =>
      writeFile(file, line, (error) => (error === null ? resolve() : reject(error))),
    )
    // The flag is 0 on a system where no flag makes the write itself durable.
    if (DURABLE_WRITES_FLAG === 0) await syncDescriptor(file)
  } finally {
    closeSync(file)
  }
}

/**
 * Removes what a failed append has left. Returns whether the file has its former end. Linux keeps the pages of a failed
 * write readable, but never writes them, and the next start would append behind them.
 */
export async function cutBack(path: string, formerBytes: number): Promise<boolean> {
  try {
    const file = await open(path, constants.O_WRONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
    try {
      await file.truncate(formerBytes)
      await syncFile(file)
    } finally {
      await file.close()
    }
    return true
  } catch {
    return false
  }
}

/**
 * Replaces the file by a copy of itself, if the last process has died or its `cutBack` has failed. The file may then
 * have bytes that are readable, but not on the disk. A flush would not help, because Linux treats the pages of a failed
 * write as written. Returns whether records may be appended to the file.
 */
export async function renewIfUnflushed(block: Block, content: Buffer): Promise<boolean> {
  if (!block.stateFile.mayBeUnflushed) return true
  try {
    await replaceAtomically(block.pathOf('state'), block.pathOf('state.tmp'), [content])
    block.stateFile.mayBeUnflushed = false
    return true
  } catch (error) {
    // A file that is mounted into a container on its own takes appends, but can never be replaced.
    if (errorCodeOf(error) === 'EBUSY') return true
    // A disk without room for the copy may still have room for an eviction.
    return isDiskFullError(error)
  }
}
