// Replaces a file so that a crash leaves the old or the new content, and never a mix. It writes a temporary file,
// flushes it, renames it, and flushes the directory.

import { closeSync, constants, openSync } from 'node:fs'
import { open, rename, rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { isWindows, syncDescriptor, syncFile } from './platform.ts'

/**
 * A file that is open for writing. Each method is a separate step, so that tests can simulate a power failure between
 * steps.
 */
export interface OpenFile {
  readonly write: (bytes: Uint8Array) => Promise<void>
  /** Flushes the file. The written data is durable when the promise resolves. */
  readonly sync: () => Promise<void>
  readonly close: () => Promise<void>
}

/**
 * The file system operations that {@link replaceAtomically} uses. They reject with the operating system's errors, which
 * have a `code`.
 */
export interface FileSteps {
  /** Creates and opens a new file. Fails with `EEXIST` if the path exists. */
  readonly create: (path: string) => Promise<OpenFile>
  readonly rename: (from: string, to: string) => Promise<void>
  readonly syncDirectory: (path: string) => Promise<void>
  /** Removes a file. Also succeeds if the file does not exist. */
  readonly remove: (path: string) => Promise<void>
}

/**
 * Flushes a directory, so that created and renamed entries are durable. Does nothing on Windows, which has no such
 * call.
 */
export async function syncDirectory(directory: string): Promise<void> {
  if (isWindows()) return
  // Opening and closing take less time than a trip to the thread pool.
  const descriptor = openSync(directory, constants.O_RDONLY | constants.O_DIRECTORY)
  try {
    await syncDescriptor(descriptor)
  } finally {
    closeSync(descriptor)
  }
}

/** Returns the {@link FileSteps} of the real file system. New files get the permissions `mode`. */
export const systemFileSteps = (mode = 0o600): FileSteps => ({
  create: async (path) => {
    const flags = constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | constants.O_NOFOLLOW
    const handle = await open(path, flags, mode)
    return {
      write: async (bytes) => {
        await handle.writeFile(bytes)
      },
      sync: async () => {
        await syncFile(handle)
      },
      close: async () => {
        await handle.close()
      },
    }
  },
  rename: async (from, to) => {
    await rename(from, to)
  },
  syncDirectory,
  remove: async (path) => {
    await rm(path, { force: true })
  },
})

/**
 * Replaces the content of a file. A reader finds the old or the new content, also after a power failure. The new
 * content is durable when the promise resolves. After a rejection, either content may be there.
 *
 * @param temporary - An unused name in the same directory. A crash leaves this file behind for the caller to remove.
 */
export async function replaceAtomically(
  path: string,
  temporary: string,
  content: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
  files: FileSteps = systemFileSteps(),
): Promise<void> {
  try {
    const file = await files.create(temporary)
    try {
      for await (const piece of content) await file.write(piece)
      await file.sync()
    } finally {
      await file.close()
    }
    await files.rename(temporary, path)
  } catch (error) {
    // The file may hold keys. If removing it fails too, the first error says more.
    await files.remove(temporary).catch(() => undefined)
    throw error
  }
  await files.syncDirectory(dirname(path))
}
