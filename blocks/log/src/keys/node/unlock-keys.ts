// Turns the option `unlockKey` of a log into key wrappers. With a pair of keys, it locks the log again with the new
// one.

import { hash } from 'node:crypto'
import { decodeUnlockKey, findCredential, ownWrapper } from '@leastwise/base'
import { systemRandom } from '@leastwise/base/node/crypto.ts'
import type { SealedLog } from '@leastwise/raftlog/contract/sealed-log.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import type { KeyWrapper } from '@leastwise/raftlog/ports.ts'
import { type DerivedKeyWrapper, derivedKeyWrapper } from '../derived-wrapper.ts'

/** Returns the key wrapper (which encrypts other keys) for an unlock key, and wipes the parsed unlock key. */
export function createUnlockKeyWrapper(unlockKey: string | Uint8Array): DerivedKeyWrapper {
  const text = findCredential('unlock key', unlockKey, (message) => new RaftLogError('UNLOCK_KEY_MALFORMED', message))
  const key = decodeUnlockKey(text, RaftLogError)
  try {
    // A hash object would keep its last block of input in memory. The one-shot `hash` does not.
    return derivedKeyWrapper(key, systemRandom, (data) => hash('sha512', data, 'buffer'))
  } finally {
    key.fill(0)
  }
}

/** Replaces the data key and its wrapper. A log in files needs no snapshot for that: it encrypts all its entries again. */
export const lockWhole = async (log: SealedLog, wrapper: KeyWrapper): Promise<void> =>
  // The cast drops the second parameter of `lock`, whose options supply a snapshot.
  await (log.lock as (wrapper: KeyWrapper) => Promise<void>)(wrapper)

/** The option `unlockKey` of a log in a directory: one key, or the pair `[next, former]`. */
export interface UnlockKeys {
  /** Unwraps with either key, and wraps with `next`. */
  readonly opener: KeyWrapper
  /** Whether `opener` has needed the key `former`. */
  readonly isLockedWithFormer: () => boolean
  /** Makes `next` the only key of a log that `opener` has opened. */
  readonly lockWithNext: (log: SealedLog) => Promise<void>
  /** Wipes both unlock keys from memory. */
  readonly forget: () => void
}

/**
 * Parses one unlock key or a pair.
 *
 * @throws {@link RaftLogError} `UNLOCK_KEY_MALFORMED` if either key is malformed.
 */
export function createUnlockKeys(unlockKey: string | readonly string[]): UnlockKeys {
  const [nextKey = '', formerKey] = [unlockKey].flat()
  const next = createUnlockKeyWrapper(nextKey)
  let former: DerivedKeyWrapper | null = null
  const forget = (): void => {
    next.forget()
    former?.forget()
  }
  try {
    if (formerKey !== undefined) former = createUnlockKeyWrapper(formerKey)
  } catch (error) {
    forget()
    throw error
  }
  let isLockedWithFormer = false
  return {
    opener: ownWrapper({
      id: next.id,
      wrap: next.wrap,
      unwrap: async (wrapped) => {
        const key = await next.unwrap(wrapped)
        if (key !== null || former === null) return key
        isLockedWithFormer = true
        return await former.unwrap(wrapped)
      },
    }),
    isLockedWithFormer: () => isLockedWithFormer,
    lockWithNext: async (log) => {
      // `lock` replaces the data key. Otherwise `former` and an older copy of the key file would open all later writes.
      // If `former` was not needed, the log still uses `opener`, which knows both keys. `rewrap` replaces it by `next`.
      await (isLockedWithFormer ? lockWhole(log, next) : log.rewrap(next))
      isLockedWithFormer = false
    },
    forget,
  }
}
