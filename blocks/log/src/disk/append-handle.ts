// The last step of an append: the system calls that write and flush an open file. A flush counts only if this process
// still holds the directory, and the file still has a name. Otherwise the next start would not find the write.
//
// `ahead` writes zeros behind the end of the file in advance (preallocation), which makes later flushes faster. `cut`
// removes them again.

import { fstatSync, ftruncateSync, writeSync, writevSync } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { syncDescriptor } from '@leastwise/base/node/platform.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { guarded, systemError } from '@leastwise/raftlog/node/system-error.ts'
import type { AppendHandle, WriteAhead } from '@leastwise/raftlog/ports.ts'

// Writes are synchronous up to this size between two flushes. For more, as in a snapshot, the copy into the page cache
// would block the event loop for longer than the overhead of the thread pool.
const SYNC_WRITE_BYTES = 2 * 1024 * 1024

// The zeros for one step of preallocation. A flush of 1 KiB into preallocated blocks takes about three quarters of the
// usual time. 256 KiB have room for about 240 such flushes. Writing the zeros blocks the event loop for less time than
// the next flush takes.
const ZEROS: Uint8Array = new Uint8Array(256 * 1024)

// The smallest unit that common file systems write.
const BLOCK_BYTES = 4096

/** What the open files of one directory share. */
interface OpenDirectory {
  readonly flush: (descriptor: number) => Promise<void>
  /** Makes the next opening of the log copy its last file, whose end may exist only in the page cache. */
  readonly noteFailedFlush: () => void
  /** Throws if another process has taken the directory over. */
  readonly checkStillHeld: () => void
}

/** Returns what is left of `parts` after their first bytes, without empty parts. */
function skipBytes(parts: readonly Uint8Array[], count: number): Uint8Array[] {
  const rest: Uint8Array[] = []
  let bytesToSkip = count
  for (const part of parts) {
    if (bytesToSkip < part.length) rest.push(part.subarray(bytesToSkip))
    bytesToSkip = Math.max(0, bytesToSkip - part.length)
  }
  return rest
}

/** Writes all parts with one system call. After a short write, it writes the rest with further calls. */
async function writeAll(file: FileHandle, parts: readonly Uint8Array[], start: number, isSync: boolean): Promise<void> {
  let rest = parts.filter((part) => part.length > 0)
  let offset = start
  while (rest.length > 0) {
    const writtenBytes = isSync ? writevSync(file.fd, rest, offset) : (await file.writev(rest, offset)).bytesWritten
    offset += writtenBytes
    rest = skipBytes(rest, writtenBytes)
  }
}

export function appendHandle(
  file: FileHandle,
  { flush, noteFailedFlush, checkStillHeld }: OpenDirectory,
): AppendHandle & { readonly ahead: WriteAhead } {
  let endOffset = 0
  let flushedOffset = 0
  // Some network file systems report no links for any file.
  const countsLinks = fstatSync(file.fd).nlink > 0

  // The `zeros` follow the data, but do not move `endOffset`. So the next append overwrites them.
  const append: AppendHandle['append'] = async (parts, zeros = 0) => {
    checkStillHeld()
    const addedBytes = parts.reduce((sum, part) => sum + part.length, 0)
    const paddedParts = zeros === 0 ? parts : [...parts, ZEROS.subarray(0, zeros)]
    const unflushedBytes = endOffset - flushedOffset + addedBytes + zeros
    try {
      await writeAll(file, paddedParts, endOffset, unflushedBytes <= SYNC_WRITE_BYTES)
    } catch (error) {
      throw systemError(error)
    }
    endOffset += addedBytes
  }
  const sync = async (): Promise<void> => {
    flushedOffset = endOffset
    try {
      await flush(file.fd)
    } catch (error) {
      noteFailedFlush()
      throw systemError(error)
    }
    checkStillHeld()
    // The system accepts writes to a removed file, and drops them when the file is closed.
    const isRemoved = countsLinks && fstatSync(file.fd).nlink === 0
    if (isRemoved)
      throw new RaftLogError(
        'LOG_MISSING',
        'a file of the open log was removed or replaced; restore the whole directory while the log is closed',
      )
  }
  const preallocate = (): void => {
    checkStillHeld()
    let writtenBytes = 0
    while (writtenBytes < ZEROS.length)
      writtenBytes += writeSync(file.fd, ZEROS, writtenBytes, ZEROS.length - writtenBytes, endOffset + writtenBytes)
  }
  const cutAtEnd = async (): Promise<void> => {
    checkStillHeld()
    ftruncateSync(file.fd, endOffset)
    await syncDescriptor(file.fd, 'data').catch((error: unknown) => {
      noteFailedFlush()
      throw error
    })
  }

  return {
    append,
    sync,
    close: async () => await guarded(async () => await file.close()),
    ahead: {
      stepBytes: ZEROS.length,
      blockBytes: BLOCK_BYTES,
      fill: async () => await guarded(preallocate),
      cut: async () => await guarded(cutAtEnd),
    },
  }
}
