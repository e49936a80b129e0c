import { hash } from 'node:crypto'
import { equalBytes } from '@leastwise/base'
import { replaceSharedFile, type SharedFileOutcome } from '@leastwise/base/node'
import { TrustError } from '../errors.ts'
import { formatCause } from '../failure-cause.ts'
import type { TrustMemory } from '../ports.ts'
import { mergeSeen } from '../verify/merge-seen.ts'
import { readBounded } from './bounded-read.ts'

/** This is too little if each file of a repository has its largest size. But a real repository has a few megabytes. */
const MAX_MEMORY_BYTES = 256 * 1024 * 1024

const digestOf = (bytes: Uint8Array): string => hash('sha256', bytes)

const failed = (cause: unknown): TrustError =>
  new TrustError('STATE_FAILED', `the file of what was seen cannot be read or written${formatCause(cause)}`, { cause })

/**
 * Stores a node's trusted root and verified metadata in one file of mode 0600. Its directory must exist, and no other
 * user may write there.
 *
 * Several processes may share the file. If another one has stored newer metadata since the last `load`, `save` keeps
 * that metadata too. So a process with a lagging source cannot make the node forget a withdrawal.
 *
 * @returns The store. Both of its methods reject with `STATE_FAILED` if the file cannot be accessed.
 */
export const fileMemory = (path: string): TrustMemory => {
  /** The digest of the bytes of the last `load` or `save`. Before the first `load`, it replaces any. */
  let knownDigest: string | null = null
  const withStoredMetadata = async (bytes: Uint8Array): Promise<Uint8Array> => {
    if (knownDigest === null) return bytes
    const stored = await readBounded(path, MAX_MEMORY_BYTES)
    return stored === null || digestOf(stored) === knownDigest ? bytes : mergeSeen(stored, bytes)
  }
  const store = async (bytes: Uint8Array): Promise<SharedFileOutcome> => {
    // Each further round follows a write of newer metadata by another process.
    for (;;) {
      const merged = await withStoredMetadata(bytes)
      const isStillNewest = async (): Promise<boolean> => equalBytes(await withStoredMetadata(bytes), merged)
      const outcome = await replaceSharedFile(path, merged, isStillNewest)
      if (outcome !== 'refused') return outcome
    }
  }
  return {
    load: async () => {
      const bytes = await readBounded(path, MAX_MEMORY_BYTES).catch((error: unknown) => {
        throw failed(error)
      })
      if (bytes !== null && bytes.length > MAX_MEMORY_BYTES) throw failed(new RangeError('the file is too large'))
      knownDigest = bytes === null ? '' : digestOf(bytes)
      return bytes
    },
    save: async (bytes) => {
      const outcome = await store(bytes).catch((error: unknown) => {
        throw failed(error)
      })
      if (outcome === 'disturbed')
        throw new TrustError(
          'STATE_FAILED',
          'other processes keep writing the file of what was seen; give each process its own file or directory',
        )
      // If the file has more than `bytes`, it differs from this digest, and so the next save merges again.
      if (knownDigest !== null) knownDigest = digestOf(bytes)
    },
  }
}
