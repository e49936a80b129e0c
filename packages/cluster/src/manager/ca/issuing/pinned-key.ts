import { type LocalSigner, openSigner } from '@leastwise/identity/node'
import type { UnpinningAnswer } from '../../../contract/answers.ts'
import { keyFingerprint } from '../../../system/key-fingerprint.ts'
import type { ManagerKeys } from '../../keys/manager-keys.ts'

/** Its name among the companions of the key file. */
const PINNED = 'pinned-key'

/** The manager's key if it was pinned: renewals keep it then. A new key is not pinned. */
export function pinnedKey(keys: Pick<ManagerKeys, 'companion' | 'identity'>): LocalSigner | null {
  const pinned = keys.companion(PINNED)
  if (pinned === null) return null
  const key = openSigner(keys.identity().privateKey)
  return Buffer.from(pinned).toString('hex') === keyFingerprint(key.publicKey) ? key : null
}

/** What an answer says of a new key: that the present one was pinned, if it was. */
export const unpins = (keys: Pick<ManagerKeys, 'companion' | 'identity'>): UnpinningAnswer =>
  pinnedKey(keys) === null ? {} : { unpinned: true }

/** Pins the key that the manager has now. @returns its fingerprint, for which operators sign. */
export async function pinKey(keys: Pick<ManagerKeys, 'identity' | 'saveCompanion'>): Promise<string> {
  const fingerprint = keyFingerprint(openSigner(keys.identity().privateKey).publicKey)
  await keys.saveCompanion(PINNED, Buffer.from(fingerprint, 'hex'))
  return fingerprint
}
