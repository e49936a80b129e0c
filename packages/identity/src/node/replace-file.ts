import { Buffer } from 'node:buffer'
import { basename, dirname, join } from 'node:path'
import { replaceAtomically } from '@leastwise/base/node'
import type { RandomSource } from '../ports.ts'
import type { Files, HeldDirectory } from './files.ts'

const SUFFIX_BYTES = 8

const temporaryPrefix = (path: string): string => `.${basename(path)}.tmp-`

/**
 * Where a file lies, by the directory that is there at the first question: who may rename one above it could otherwise put another in its
 * place and be given the next key.
 */
export function heldPlace(files: Files, path: string): () => Promise<string> {
  let held: HeldDirectory | null = null
  return async () => {
    held ??= (await files.hold?.(dirname(path))) ?? null
    return held === null ? path : join(held.path, basename(path))
  }
}

/**
 * Gives `path` new content in one step: a reader, and a machine that starts again after power failed anywhere in between, finds the
 * old content or the new one. Durable before the promise resolves; when it rejects, which of the two is there is not promised.
 */
export async function replaceFile(files: Files, path: string, bytes: Uint8Array, random: RandomSource): Promise<void> {
  const temporary = join(dirname(path), temporaryPrefix(path) + Buffer.from(random.bytes(SUFFIX_BYTES)).toString('hex'))
  await replaceAtomically(path, temporary, [bytes], files)
}

/** Removes what replacements of `path` left behind when they were cut short. No other process may be replacing it. */
export async function removeLeftovers(files: Files, path: string): Promise<void> {
  const directory = dirname(path)
  const prefix = temporaryPrefix(path)
  for (const name of await files.list(directory)) if (name.startsWith(prefix)) await files.remove(join(directory, name))
}
