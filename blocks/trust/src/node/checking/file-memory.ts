import { hash } from 'node:crypto'
import { dirname } from 'node:path'
import { syncDirectory } from '@leastwise/base/node/replace-atomically.ts'
import {
  repeatWhileDisturbed,
  type SharedFileOutcome,
  tryToReplaceSharedFile,
} from '@leastwise/base/node/replace-shared-file.ts'
import { TrustError } from '../../errors.ts'
import { formatCause } from '../../failure-cause.ts'
import type { TrustMemory } from '../../ports.ts'
import { mergeSeen } from '../../verify/merge-seen.ts'
import { readBounded } from '../sources/bounded-read.ts'

/** This is too little if each file of a repository has its largest size. But a real repository has a few megabytes. */
const MAX_MEMORY_BYTES = 256 * 1024 * 1024

const digestOf = (bytes: Uint8Array | null): string => (bytes === null ? '' : hash('sha256', bytes))

const failed = (cause: unknown): TrustError =>
  new TrustError('STATE_FAILED', `the file of what was seen cannot be read or written${formatCause(cause)}`, { cause })

/**
 * Stores a node's trusted root and verified metadata in one file of mode 0600. Its directory must exist, and no other
 * user may write there.
 *
 * Several processes may share the file. If another one has stored newer metadata since the last `load`, `save` keeps
 * that metadata too. So a process with a lagging source cannot make the node forget a withdrawal. `save` replaces a
 * damaged file. It never replaces one that it cannot read, such as another user's, which may have newer metadata.
 *
 * @returns The store. It rejects with `STATE_FAILED` if the file cannot be read or written.
 */
export const fileMemory = (path: string): TrustMemory => {
  /** The digest of the bytes of the last `load` or `save`. Before the first `load`, `save` replaces any. */
  let knownDigest: string | null = null
  const readStored = async (): Promise<Uint8Array | null> =>
    await readBounded(path, MAX_MEMORY_BYTES).catch((error: unknown) => {
      // The path is no regular file, so it holds no metadata.
      if (error instanceof TypeError) return null
      throw error
    })
  const tryToStore = async (bytes: Uint8Array): Promise<SharedFileOutcome> => {
    const stored = await readStored()
    if (knownDigest === null) return await tryToReplaceSharedFile(path, bytes, async () => true)
    const storedDigest = digestOf(stored)
    const merged = stored === null || storedDigest === knownDigest ? bytes : mergeSeen(stored, bytes)
    if (merged === null) {
      // Many processes learn the same at once, and their writes would disturb each other. The one that has stored it
      // may not have flushed the directory yet.
      await syncDirectory(dirname(path))
      return 'replaced'
    }
    const isUnchanged = async () => digestOf(await readStored()) === storedDigest
    const outcome = await tryToReplaceSharedFile(path, merged, isUnchanged)
    // The next attempt merges with the new content.
    return outcome === 'refused' ? 'disturbed' : outcome
  }
  return {
    load: async () => {
      const bytes = await readBounded(path, MAX_MEMORY_BYTES).catch((error: unknown) => {
        throw failed(error)
      })
      if (bytes !== null && bytes.length > MAX_MEMORY_BYTES) throw failed(new RangeError('the file is too large'))
      knownDigest = digestOf(bytes)
      return bytes
    },
    save: async (bytes) => {
      const outcome = await repeatWhileDisturbed(() => tryToStore(bytes)).catch((error: unknown) => {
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
