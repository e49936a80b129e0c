import { keyFingerprint, type UnpinningAnswer } from '@leastwise/contract'
import { type LocalSigner, openSigner } from '@leastwise/identity/node/internal'
import type { ManagerKeys } from '../../keys/manager-keys.ts'

/** The name of the key file entry that marks the manager's key as pinned. */
const PINNED_KEY_ENTRY_NAME = 'pinned-key'

/** Returns the manager's key if the key is pinned. Certificate renewals reuse a pinned key. A new key is not pinned. */
export function findPinnedKey(keys: Pick<ManagerKeys, 'companion' | 'identity'>): LocalSigner | null {
  const pinned = keys.companion(PINNED_KEY_ENTRY_NAME)
  if (pinned === null) return null
  const key = openSigner(keys.identity().privateKey)
  return Buffer.from(pinned).toString('hex') === keyFingerprint(key.publicKey) ? key : null
}

/**
 * Returns `{ unpinned: true }` if the manager's key is pinned, and otherwise an empty object. An operation that is
 * about to replace the key adds the result to its answer.
 */
export const pinnedKeyReplacedFieldOf = (keys: Pick<ManagerKeys, 'companion' | 'identity'>): UnpinningAnswer =>
  findPinnedKey(keys) === null ? {} : { unpinned: true }

/**
 * Pins the manager's current key.
 *
 * @returns the key's fingerprint, which operators list in a signed policy.
 */
export async function pinKey(keys: Pick<ManagerKeys, 'identity' | 'saveCompanion'>): Promise<string> {
  const fingerprint = keyFingerprint(openSigner(keys.identity().privateKey).publicKey)
  await keys.saveCompanion(PINNED_KEY_ENTRY_NAME, Buffer.from(fingerprint, 'hex'))
  return fingerprint
}
