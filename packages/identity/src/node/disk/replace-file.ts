// Replaces a key file or an eviction file in one step, and removes what an interrupted write has left.

import { Buffer } from 'node:buffer'
import { basename, dirname, join } from 'node:path'
import { replaceAtomically } from '@leastwise/base/node'
import type { RandomSource } from '../../ports.ts'
import { type Files, isSystemError } from './files.ts'

const SUFFIX_BYTES = 8

const temporaryPrefix = (path: string): string => `.${basename(path)}.tmp-`

/** Says that another process has opened or replaced the file, so that this write has changed nothing. */
export class OtherWriterError extends Error {}

/** Removes the temporary files of `path`, apart from the one at the path `kept`. */
async function removeTemporaries(files: Files, path: string, kept: string | null): Promise<void> {
  const directory = dirname(path)
  const prefix = temporaryPrefix(path)
  for (const name of await files.list(directory))
    if (name.startsWith(prefix) && join(directory, name) !== kept) await files.remove(join(directory, name))
}

/**
 * Replaces the content of a file atomically. A reader finds the old or the new content, also after a power failure. The
 * new content is durable when the promise resolves. After a rejection, either content may be there.
 *
 * @param isUnchanged - Tells whether the file still has the content on which `bytes` build. Before it is called, all
 *   other writers lose their temporary files, so none that has passed its own check can still rename.
 */
export async function replaceFile(
  files: Files,
  path: string,
  bytes: Uint8Array,
  random: RandomSource,
  isUnchanged?: () => Promise<boolean>,
): Promise<void> {
  const temporary = join(dirname(path), temporaryPrefix(path) + Buffer.from(random.bytes(SUFFIX_BYTES)).toString('hex'))
  const rename = async (): Promise<void> => {
    if (isUnchanged !== undefined) {
      await removeTemporaries(files, path, temporary)
      if (!(await isUnchanged())) throw new OtherWriterError('another process has replaced the file')
    }
    await files.rename(temporary, path).catch((cause: unknown) => {
      const wasRemoved = isSystemError(cause, 'ENOENT')
      throw wasRemoved ? new OtherWriterError('another process has removed the temporary file', { cause }) : cause
    })
  }
  // The methods of `files` may need it as their `this`.
  await replaceAtomically(path, temporary, [bytes], {
    create: (name) => files.create(name),
    rename,
    syncDirectory: (name) => files.syncDirectory(name),
    remove: (name) => files.remove(name),
  })
}

/**
 * Removes the temporary files that interrupted calls of {@link replaceFile} have left for `path`. Another process that
 * is replacing the file gets an {@link OtherWriterError}.
 */
export async function removeLeftovers(files: Files, path: string): Promise<void> {
  await removeTemporaries(files, path, null)
}
