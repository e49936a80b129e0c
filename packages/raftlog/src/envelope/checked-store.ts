// Loads and saves the wrapped keys in the application's store, which may lose a result, damage bytes, or be shared.

import { concatBytes, formatHex, toBytes } from '@leastwise/base'
import { RaftLogError } from '../errors.ts'
import type { CipherSuite, KeyStore, KeyWrapper } from '../ports.ts'
import { decodeKeys } from './wrap-keys.ts'

/** Only `null` means that there are no keys. A `load` that has lost its result must not replace them. */
export async function load(store: KeyStore): Promise<Uint8Array | null> {
  const bytes = await store.load()
  if (bytes === null) return null
  return concatBytes([toBytes('the result of keys.load, unless it is null,', bytes)])
}

/**
 * Returns a `save` that replaces only `found` or its own bytes, and that reads its bytes back. If the store has damaged
 * them, it puts the former keys back, because no record could be decrypted after a restart.
 */
export function checkedSave(
  store: KeyStore,
  found: { readonly bytes: Uint8Array | null; readonly wrapper: KeyWrapper },
  suite: CipherSuite,
): KeyStore['save'] {
  const hashOf = (bytes: Uint8Array | null): string => (bytes === null ? '' : formatHex(suite.sha256(bytes)))
  let confirmedHash = hashOf(found.bytes)
  /** The keys that the store may hold: the confirmed ones, and those of each failed save, which may still arrive. */
  const wrappersByHash = new Map([[confirmedHash, found.wrapper]])
  return async (bytes, wrapper) => {
    const formerBytes = await load(store)
    const formerWrapper = wrappersByHash.get(hashOf(formerBytes))
    if (formerWrapper === undefined)
      throw new RaftLogError('LOG_BUSY', 'another envelope has changed the keys; open this one again')
    const hash = hashOf(bytes)
    wrappersByHash.set(hash, wrapper)
    await store.save(concatBytes([bytes]), wrapper)
    const storedBytes = await load(store)
    if (hashOf(storedBytes) !== hash) {
      const isDamaged = storedBytes !== null && isDamagedCopy(storedBytes, bytes)
      if (isDamaged && formerBytes !== null) await store.save(formerBytes, formerWrapper)
      throw new RaftLogError(
        'STORE_FAILED',
        'keys.load does not return what keys.save was given; store it as bytes in a column that does not cut it, or open again if another envelope has saved first',
      )
    }
    if (confirmedHash !== hash) wrappersByHash.delete(confirmedHash)
    confirmedHash = hash
  }
}

/** The keys of another envelope have their own salt and tag, so they differ from ours in far more bytes. */
const MAX_DAMAGED_BYTES = 8

/** Whether the store has cut, padded or converted the `saved` keys. Otherwise another envelope has saved its own. */
function isDamagedCopy(stored: Uint8Array, saved: Uint8Array): boolean {
  try {
    decodeKeys(stored)
  } catch {
    return true
  }
  const changedBytes = stored.subarray(0, saved.length).filter((byte, offset) => byte !== saved[offset])
  return changedBytes.length <= MAX_DAMAGED_BYTES
}
