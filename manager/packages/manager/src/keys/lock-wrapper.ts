import { hash } from 'node:crypto'
import { systemRandom } from '@leastwise/base/node/crypto.ts'
import { type DerivedKeyWrapper, derivedKeyWrapper } from '@leastwise/log/keys/derived-wrapper.ts'
import { parseUnlockKey, type UnlockKey } from '@leastwise/tokens/unlock-key.ts'

// Uses the one-shot `hash` function, because a hash object would keep its last block of input in memory until garbage
// collection.
const sha512 = (data: Uint8Array): Uint8Array => hash('sha512', data, 'buffer')

/** Returns a key wrapper that uses the unlock key until `forget` is called. */
export const createWrapperForParsedUnlockKey = (key: UnlockKey): DerivedKeyWrapper =>
  key.expose((bytes) => derivedKeyWrapper(bytes, systemRandom, sha512))

/**
 * Returns the key wrapper for an unlock key as the operator types it: one line, with surrounding spaces ignored. The
 * input bytes are wiped.
 */
export function createWrapperFromUnlockKeyInput(unlockKey: Uint8Array): DerivedKeyWrapper {
  const text = new TextDecoder().decode(unlockKey).trim()
  unlockKey.fill(0)
  using key = parseUnlockKey(text)
  return createWrapperForParsedUnlockKey(key)
}
