import { constants, fstatSync, ftruncateSync, writeSync, writevSync } from 'node:fs'
import { type FileHandle, open, readdir, rename, rm, unlink } from 'node:fs/promises'
import { join } from 'node:path'
import { replaceAtomically, syncDescriptor, syncDirectory, syncFile } from '@leastwise/base/node'
import { RaftLogError } from '../../errors.ts'
import { temporaryName } from '../../format/file-names.ts'
import type { AppendHandle, LogFiles, ReadHandle, WriteAhead } from '../../ports.ts'
import { lockDirectory } from './directory-lock.ts'
import { enterDirectory } from './enter-directory.ts'
import { flusher } from './flush.ts'
import { readAhead, type SpareBuffer } from './read-ahead.ts'
import { guarded, ifThere, systemError } from './system-error.ts'
import { type TakeoverWatch, watchForTakeover } from './takeover.ts'

const PRIVATE_FILE = 0o600
// Writes are synchronous up to this size between two flushes. For more, as in a snapshot, the copy into the page cache
// would block the event loop for longer than the overhead of the thread pool.
const SYNC_WRITE_BYTES = 2 * 1024 * 1024

// The zeros for one step of preallocation. A flush of 1 KiB into preallocated blocks takes about three quarters of the
// usual time. 256 KiB have room for about 240 such flushes. Writing the zeros blocks the event loop for less time than
// the next flush takes.
const ZEROS: Uint8Array = new Uint8Array(256 * 1024)

// The smallest unit that common file systems write.
const BLOCK_BYTES = 4096

/** Writes all parts with one system call. After a short write, it writes the rest with further calls. */
async function writeAll(
  handle: FileHandle,
  parts: readonly Uint8Array[],
  total: number,
  at: number,
  unflushed: number,
): Promise<void> {
  let rest = parts.filter((part) => part.length > 0)
  for (let written = 0; written < total; ) {
    const taken =
      unflushed + total <= SYNC_WRITE_BYTES
        ? writevSync(handle.fd, rest, at + written)
        : (await handle.writev(rest, at + written)).bytesWritten
    written += taken
    if (written === total) return
    let left = taken
    rest = rest.flatMap((part) => {
      const gone = Math.min(left, part.length)
      left -= gone
      return gone === part.length ? [] : [part.subarray(gone)]
    })
  }
}

function appendHandle(
  handle: FileHandle,
  flush: ReturnType<typeof flusher>,
  doubt: () => void,
  check: () => void,
): AppendHandle & { readonly ahead: WriteAhead } {
  let at = 0
  let flushedAt = 0
  // Some network file systems report no links for any file.
  const countsLinks = fstatSync(handle.fd).nlink > 0
  return {
    append: async (parts, zeros = 0) => {
      check()
      const total = parts.reduce((sum, part) => sum + part.length, 0)
      const written = zeros === 0 ? parts : [...parts, ZEROS.subarray(0, zeros)]
      try {
        await writeAll(handle, written, total + zeros, at, at - flushedAt)
      } catch (error) {
        throw systemError(error)
      }
      at += total
    },
    sync: async () => {
      flushedAt = at
      try {
        await flush(handle.fd)
      } catch (error) {
        doubt()
        throw systemError(error)
      }
      check()
      // The system accepts writes to a removed file, and drops them when the file is closed.
      if (countsLinks && fstatSync(handle.fd).nlink === 0)
        throw new RaftLogError(
          'LOG_MISSING',
          'a file of the open log was removed or replaced; restore the whole directory while the log is closed',
        )
    },
    close: async () => {
      await guarded(async () => {
        await handle.close()
      })
    },
    ahead: {
      stepBytes: ZEROS.length,
      blockBytes: BLOCK_BYTES,
      fill: async () => {
        await guarded(() => {
          check()
          for (let written = 0; written < ZEROS.length; )
            written += writeSync(handle.fd, ZEROS, written, ZEROS.length - written, at + written)
        })
      },
      cut: async () => {
        await guarded(async () => {
          check()
          ftruncateSync(handle.fd, at)
          await syncDescriptor(handle.fd, 'data').catch((error: unknown) => {
            doubt()
            throw error
          })
        })
      },
    },
  }
}

function readHandle(handle: FileHandle, sizeBytes: number, left: SpareBuffer): ReadHandle {
  const fill = async (into: Uint8Array, offset: number): Promise<number> => {
    let filled = 0
    while (filled < into.length) {
      const { bytesRead } = await handle.read(into, filled, into.length - filled, offset + filled)
      if (bytesRead === 0) break
      filled += bytesRead
    }
    return filled
  }
  const { read, settled } = readAhead(sizeBytes, fill, left)
  return {
    sizeBytes,
    read: async (offset, length) => await guarded(async () => await read(offset, length)),
    close: async () => {
      await settled()
      await guarded(async () => {
        await handle.close()
      })
    },
  }
}

/** Opens a file for reading. It does not block if the file was replaced by a pipe. */
async function openRegular(path: string, file: string, left: SpareBuffer): Promise<ReadHandle> {
  const handle = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
  try {
    const found = await handle.stat()
    if (found.isFile()) return readHandle(handle, found.size, left)
  } catch (error) {
    await handle.close()
    throw error
  }
  await handle.close()
  throw new RaftLogError(
    'RECORD_MALFORMED',
    'a path in the log directory is not a regular file; restore the file from a backup',
    {
      place: { file, offset: 0 },
    },
  )
}

const PIECE_BYTES = 1024 * 1024

/**
 * Reads a file in pieces that all use one buffer. It then closes the file, because Windows cannot replace an open file.
 */
async function* readPieces(file: FileHandle): AsyncGenerator<Uint8Array, void, void> {
  const piece = new Uint8Array(PIECE_BYTES)
  for (;;) {
    const { bytesRead } = await file.read(piece, 0, PIECE_BYTES, null)
    if (bytesRead === 0) break
    yield piece.subarray(0, bytesRead)
  }
  await file.close()
}

/**
 * Replaces a file by a copy of itself, and resolves when the copy is durable. This recovers from a failed flush. After
 * such a failure, the kernel marks the pages as clean, so a further flush succeeds and writes nothing. Overwriting the
 * file with the same bytes is not enough either: on ext4 they are lost at the next mount.
 */
async function writeAnew(path: string, temporary: string): Promise<void> {
  const from = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
  try {
    // Anything that is not a regular file is refused later, by its reader.
    if (!(await from.stat()).isFile()) return
    await rm(temporary, { force: true })
    await replaceAtomically(path, temporary, readPieces(from))
  } finally {
    await from.close()
  }
}

/**
 * Returns the {@link LogFiles} for a directory on disk. It creates files with mode 0600, and the directory with 0700.
 */
export function nodeFiles(directory: string): LogFiles {
  const flush = flusher()
  const left: SpareBuffer = { buffer: null }
  // Whether the last writes may exist only in the page cache. The system reports a failed flush only once.
  let isInDoubt = false
  const doubt = (): void => {
    isInDoubt = true
  }
  const path = (name: string): string => join(directory, name)
  let watch: TakeoverWatch | undefined
  const check = (): void => watch?.check()
  const pathToChange = (name: string): string => {
    check()
    return path(name)
  }
  return {
    enter: async ({ create }) => await enterDirectory(directory, create),
    lock: async () => {
      const lock = await guarded(async () => await lockDirectory(directory))
      isInDoubt = lock.isInherited
      const release = async (): Promise<void> => {
        watch = undefined
        await guarded(async () => {
          await lock.release(isInDoubt ? 'in-doubt' : 'in-order')
        })
      }
      try {
        watch = watchForTakeover(directory, lock)
      } catch (error) {
        await release()
        throw systemError(error)
      }
      return release
    },
    renew: async (name) => {
      if (!isInDoubt) return
      await guarded(async () => {
        await writeAnew(pathToChange(name), path(temporaryName(name)))
      })
      isInDoubt = false
    },
    list: async () => await guarded(async () => await readdir(directory)),
    create: async (name) =>
      await guarded(async () => {
        // Do not follow a symbolic link that an attacker may have put there.
        const flags = constants.O_WRONLY | constants.O_CREAT | constants.O_TRUNC | constants.O_NOFOLLOW
        return appendHandle(await open(pathToChange(name), flags, PRIVATE_FILE), flush, doubt, check)
      }),
    reuse: async (name) =>
      await guarded(async () => {
        // A spare file has a temporary name, so an operator may have removed it.
        const flags = constants.O_WRONLY | constants.O_CREAT | constants.O_NOFOLLOW
        const handle = await open(pathToChange(name), flags, PRIVATE_FILE)
        return appendHandle(handle, flush, doubt, check)
      }),
    open: async (name) => await guarded(async () => await ifThere(openRegular(path(name), name, left))),
    truncate: async (name, sizeBytes) => {
      await guarded(async () => {
        const handle = await open(pathToChange(name), constants.O_RDWR | constants.O_NOFOLLOW)
        try {
          if ((await handle.stat()).size > sizeBytes) await handle.truncate(sizeBytes)
          await syncFile(handle)
        } catch (error) {
          doubt()
          throw error
        } finally {
          await handle.close()
        }
      })
    },
    rename: async (from, to) => {
      await guarded(async () => {
        check()
        watch?.renaming(from, to)
        await rename(path(from), path(to))
      })
    },
    remove: async (name) => {
      await guarded(async () => {
        await ifThere(unlink(pathToChange(name)))
      })
    },
    syncDirectory: async () => {
      await guarded(async () => {
        await syncDirectory(directory)
        check()
      })
    },
  }
}
