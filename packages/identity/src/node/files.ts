import { closeSync, constants, openSync, type Stats } from 'node:fs'
import { type FileHandle, open, readdir, stat } from 'node:fs/promises'
import { isError } from '@leastwise/base'
import { hasProcFile, type OpenFile, systemFileSteps } from '@leastwise/base/node'

export type { OpenFile }

/** Who may do what with a file or directory, as `stat` says. */
export interface FileFacts {
  /** Permission bits, the lowest twelve. */
  readonly mode: number
  /** Owner's number. */
  readonly owner: number
  readonly kind: 'file' | 'directory' | 'other'
}

/** A file as it was when it was opened. */
export interface ReadFile extends FileFacts {
  /** `null` when the file has more bytes than were asked for, or is no ordinary file. */
  readonly bytes: Uint8Array<ArrayBuffer> | null
}

/** A directory that is held open for as long as this value is in use. */
export interface HeldDirectory {
  /** Leads to that directory, whatever is renamed or put in its place. */
  readonly path: string
}

/** The few things that a {@link KeyFile} does to a file system. Failures are the system's errors with their `code`. */
export interface Files {
  /** Number of the user who runs this process, or `null` where the system has no such notion. */
  readonly user: () => number | null
  /** `null` when there is no such directory, or the system cannot hold one. Without this the directory is found by its name each time. */
  readonly hold?: (directory: string) => Promise<HeldDirectory | null>
  /** `null` when there is nothing of that name. */
  readonly facts: (path: string) => Promise<FileFacts | null>
  /** Facts and bytes of one and the same open file; a symbolic link is not followed. `null` when there is nothing of that name. */
  readonly read: (path: string, maxBytes: number) => Promise<ReadFile | null>
  /** A new file for the owner alone; fails with `EEXIST` when the name is taken. */
  readonly create: (path: string) => Promise<OpenFile>
  /** Replaces `to` at one instant. */
  readonly rename: (from: string, to: string) => Promise<void>
  /** Makes names in the directory durable. */
  readonly syncDirectory: (path: string) => Promise<void>
  readonly list: (directory: string) => Promise<readonly string[]>
  /** Not an error when there is nothing of that name. */
  readonly remove: (path: string) => Promise<void>
}

/** Linux shows here what this process has open. */
const DESCRIPTORS = '/proc/self/fd'

/** True when `error` is the system's error of that code. */
export const isSystemError = (error: unknown, code: string): boolean =>
  isError(error) && 'code' in error && error.code === code

async function orNull<Value>(work: Promise<Value>): Promise<Value | null> {
  try {
    return await work
  } catch (error) {
    if (isSystemError(error, 'ENOENT')) return null
    throw error
  }
}

function factsOf(found: Stats): FileFacts & { readonly size: number } {
  const kind = found.isFile() ? 'file' : found.isDirectory() ? 'directory' : 'other'
  return { mode: found.mode & 0o7777, owner: found.uid, kind, size: found.size }
}

async function readAll(handle: FileHandle, size: number): Promise<Uint8Array<ArrayBuffer>> {
  const bytes = new Uint8Array(size)
  let at = 0
  while (at < size) {
    const { bytesRead } = await handle.read(bytes, at, size - at, at)
    if (bytesRead === 0) break
    at += bytesRead
  }
  return bytes.subarray(0, at)
}

const unused = new FinalizationRegistry<number>(closeSync)

/** The real file system. */
export const systemFiles: Files = {
  user: () => process.geteuid?.() ?? null,
  hold: async (directory) => {
    if (!hasProcFile(DESCRIPTORS)) return null
    const descriptor = await orNull(
      Promise.resolve().then(() => openSync(directory, constants.O_RDONLY | constants.O_DIRECTORY)),
    )
    if (descriptor === null) return null
    const held = { path: `${DESCRIPTORS}/${descriptor}` }
    unused.register(held, descriptor)
    return held
  },
  facts: async (path) => {
    const found = await orNull(stat(path))
    return found === null ? null : factsOf(found)
  },
  read: async (path, maxBytes) => {
    // Not blocking, so that a pipe in the file's place cannot hang the reader.
    const handle = await orNull(open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK))
    if (handle === null) return null
    try {
      const { size, ...facts } = factsOf(await handle.stat())
      const bytes = facts.kind === 'file' && size <= maxBytes ? await readAll(handle, size) : null
      return { ...facts, bytes }
    } finally {
      await handle.close()
    }
  },
  list: async (directory) => await readdir(directory),
  ...systemFileSteps(),
}
