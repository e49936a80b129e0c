// Replaces a key file or an eviction file in one step, and removes what an interrupted write has left.

import { Buffer } from 'node:buffer'
import { basename, dirname, join } from 'node:path'
import { replaceAtomically } from '@leastwise/base/node/replace-atomically.ts'
import { repeatWhileDisturbed, type SharedFileOutcome } from '@leastwise/base/node/replace-shared-file.ts'
import type { RandomSource } from '@leastwise/identity/ports.ts'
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

async function tryToReplace(
  files: Files,
  path: string,
  bytes: Uint8Array,
  random: RandomSource,
  mayReplace?: () => Promise<boolean>,
): Promise<SharedFileOutcome> {
  const temporary = join(dirname(path), temporaryPrefix(path) + Buffer.from(random.bytes(SUFFIX_BYTES)).toString('hex'))
  let outcome: SharedFileOutcome = 'replaced'
  const rename = async (): Promise<void> => {
    if (mayReplace !== undefined) {
      await removeTemporaries(files, path, temporary)
      if (!(await mayReplace())) {
        outcome = 'refused'
        await files.remove(temporary)
        return
      }
    }
    await files.rename(temporary, path).catch((error: unknown) => {
      if (!isSystemError(error, 'ENOENT')) throw error
      outcome = 'disturbed'
    })
  }
  // The methods of `files` may need it as their `this`.
  await replaceAtomically(path, temporary, [bytes], {
    create: (name) => files.create(name),
    rename,
    syncDirectory: (name) => files.syncDirectory(name),
    remove: (name) => files.remove(name),
  })
  return outcome
}

/**
 * Replaces the content of a file atomically. A reader finds the old or the new content, also after a power failure. The
 * new content is durable when the promise resolves. After a rejection, either content may be there.
 *
 * @param mayReplace - Checks the present content. If it returns false, that content stays. Before each call, all other
 *   writers lose their temporary files, so none that has passed its own check can still rename.
 */
export async function replaceFile(
  files: Files,
  path: string,
  bytes: Uint8Array,
  random: RandomSource,
  mayReplace?: () => Promise<boolean>,
): Promise<void> {
  const outcome = await repeatWhileDisturbed(async () => await tryToReplace(files, path, bytes, random, mayReplace))
  if (outcome === 'disturbed') throw new OtherWriterError('another process keeps removing the temporary file')
}

/**
 * Removes the temporary files that interrupted calls of {@link replaceFile} have left for `path`. Another process that
 * is replacing the file begins its write again.
 */
export async function removeLeftovers(files: Files, path: string): Promise<void> {
  await removeTemporaries(files, path, null)
}
