import { TrustError } from '../errors.ts'
import { formatCause } from '../failure-cause.ts'
import type { TrustMemory } from '../ports.ts'
import { readBounded } from './bounded-read.ts'
import { replaceFile } from './replace-file.ts'

/** This is too little if each file of a repository has its largest size. But a real repository has a few megabytes. */
const MAX_MEMORY_BYTES = 256 * 1024 * 1024

const failed = (cause: unknown): TrustError =>
  new TrustError('STATE_FAILED', `the file of what was seen cannot be read or written${formatCause(cause)}`, { cause })

/**
 * Stores a node's trusted root and verified metadata in one file of mode 0600. Its directory must exist, and no other
 * user may write there.
 *
 * @returns The store. Both of its methods reject with `STATE_FAILED` if the file cannot be accessed.
 */
export const fileMemory = (path: string): TrustMemory => ({
  load: async () => {
    const bytes = await readBounded(path, MAX_MEMORY_BYTES).catch((error: unknown) => {
      throw failed(error)
    })
    if (bytes !== null && bytes.length > MAX_MEMORY_BYTES) throw failed(new RangeError('the file is too large'))
    return bytes
  },
  save: async (bytes) => {
    await replaceFile(path, bytes).catch((error: unknown) => {
      throw failed(error)
    })
  },
})
