// Replaces the key ring in the application's key store. The log then deletes all files under the former key. So the new
// ring counts only once the store has returned it unchanged.

import { equalBytes, errorCodeOf } from '@leastwise/base'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import type { KeyStore, KeyWrapper } from '@leastwise/raftlog/ports.ts'

interface EncodedRing {
  readonly bytes: Uint8Array
  readonly wrapper: KeyWrapper
}

/** Resolves with null on success, and with a refusal if nothing has changed. Rejects if either ring may be stored. */
type ReplaceRing = (former: EncodedRing, next: EncodedRing) => Promise<{ readonly refusal: unknown } | null>

const changedByOther = (): RaftLogError =>
  new RaftLogError('LOG_BUSY', 'the key ring was replaced by another log or process; give each log a ring of its own')

const changedByStore = (): RaftLogError =>
  new RaftLogError(
    'STORE_FAILED',
    'keys.load does not return what keys.save was given; keep the previous key, and check that the store neither changes bytes nor cuts a long value',
  )

/** The codes of a store that is full or denies the write, and of a manager's key file. */
const FINAL_CODES: readonly string[] = ['DISK_FULL', 'ENOSPC', 'EDQUOT', 'EACCES', 'EROFS', 'KEY_FILE_WRITE_FAILED']

/** Our own key stores write files, so their failed `save` is over. That of a remote store may still arrive. */
function cannotArriveLater(error: unknown): boolean {
  const code = errorCodeOf(error) ?? ''
  return error instanceof RaftLogError ? code !== 'STORE_FAILED' : FINAL_CODES.includes(code)
}

export function createRingReplacer(store: KeyStore): ReplaceRing {
  /** The ring of a `save` with an unknown outcome. The store may hold this ring. */
  let attempted: Uint8Array | null = null
  const holdsOneOf = async (...rings: readonly (Uint8Array | null)[]): Promise<boolean> => {
    const stored = await store.load()
    return stored !== null && rings.some((ring) => ring !== null && equalBytes(stored, ring))
  }

  return async (former, next) => {
    try {
      if (!(await holdsOneOf(former.bytes, attempted))) return { refusal: changedByOther() }
    } catch (refusal) {
      return { refusal }
    }
    try {
      // The store gets a copy, because it may wipe its argument.
      await store.save(next.bytes.slice(), next.wrapper)
    } catch (refusal) {
      // The store is read in each case, because a manager's store then undoes what the failed save has written.
      const isUnchanged = await holdsOneOf(former.bytes).catch(() => false)
      if (isUnchanged && cannotArriveLater(refusal)) return { refusal }
      attempted = next.bytes
      throw refusal
    }
    attempted = next.bytes
    if (await holdsOneOf(next.bytes)) return null
    // The damaged ring has overwritten the only stored copy of the former key.
    await store.save(former.bytes.slice(), former.wrapper)
    if (!(await holdsOneOf(former.bytes))) throw changedByStore()
    return { refusal: changedByStore() }
  }
}
