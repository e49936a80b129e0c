// Replaces a key file or an eviction file in one step, and removes what an interrupted write has left.

import { Buffer } from 'node:buffer'
import { basename, dirname, join } from 'node:path'
import { replaceAtomically } from '@leastwise/base/node'
import type { RandomSource } from '../../ports.ts'
import type { Files } from './files.ts'

const SUFFIX_BYTES = 8

const temporaryPrefix = (path: string): string => `.${basename(path)}.tmp-`

/**
 * Replaces the content of a file atomically. A reader finds the old or the new content, also after a power failure. The
 * new content is durable when the promise resolves. After a rejection, either content may be there.
 */
export async function replaceFile(files: Files, path: string, bytes: Uint8Array, random: RandomSource): Promise<void> {
  const temporary = join(dirname(path), temporaryPrefix(path) + Buffer.from(random.bytes(SUFFIX_BYTES)).toString('hex'))
  await replaceAtomically(path, temporary, [bytes], files)
}

/**
 * Removes the temporary files that interrupted calls of {@link replaceFile} have left for `path`. No other process may
 * be replacing the file.
 */
export async function removeLeftovers(files: Files, path: string): Promise<void> {
  const directory = dirname(path)
  const prefix = temporaryPrefix(path)
  for (const name of await files.list(directory)) if (name.startsWith(prefix)) await files.remove(join(directory, name))
}
