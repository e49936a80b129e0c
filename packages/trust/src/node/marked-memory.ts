// Keeps the memory of `openWorkCheck`, which is a file with the newest signed metadata that the worker has verified. A
// worker that began again without it would accept withdrawn work. So an empty file beside the memory, the mark, shows
// that there was one. Nothing shows the loss of the whole directory.

import { mkdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { syncDirectory } from '@leastwise/base/node'
import { TrustError } from '../errors.ts'
import { formatCause } from '../failure-cause.ts'
import type { TrustMemory } from '../ports.ts'
import { fileMemory } from './file-memory.ts'

/** What to do about a memory that is lost or damaged. */
export const MEMORY_REMEDY =
  'restore it, or use a new reader key with an empty directory, because the former key would accept withdrawn work there'

async function createDirectory(directory: string): Promise<void> {
  try {
    const firstCreated = await mkdir(directory, { recursive: true, mode: 0o700 })
    if (firstCreated !== undefined) await syncDirectory(dirname(firstCreated))
  } catch (cause) {
    const message = `the directory of the work check cannot be created${formatCause(cause)}; give one that this user can write`
    throw new TrustError('STATE_FAILED', message, { cause })
  }
}

/** @param root - The SHA-256 of the operators' root. It names the files, so that a key of another root takes effect. */
export async function openMarkedMemory(directory: string, root: string): Promise<TrustMemory> {
  const seen = fileMemory(join(directory, `seen-${root}`))
  const mark = fileMemory(join(directory, `begun-${root}`))
  const isMarked = async (): Promise<boolean> => (await mark.load()) !== null
  await createDirectory(directory)
  return {
    load: async () => {
      const bytes = await seen.load()
      if (bytes === null && (await isMarked()))
        throw new TrustError('STATE_LOST', `the file seen-${root} of the work check is gone; ${MEMORY_REMEDY}`)
      return bytes
    },
    save: async (bytes) => {
      // Otherwise a running worker whose directory was removed would learn of no further withdrawal.
      await createDirectory(directory)
      await seen.save(bytes)
      if (!(await isMarked())) await mark.save(new Uint8Array())
    },
  }
}
