import { decodeUnlockKey, encodeUnlockKey, type RandomSource } from '@leastwise/base'
import { draw } from './draw.ts'
import { TokenError } from './errors.ts'
import { moveIntoSecret, readSecretBytes, SecretBytes } from './secret-bytes.ts'

/** The length of an unlock key: 256 bits. So the key needs no key stretching. */
export const UNLOCK_KEY_BYTES = 32

/**
 * The key that decrypts a manager's stored state. The cluster never stores it. It prints as `[unlock key]`. Declare it
 * with `using`, so that it is wiped after use.
 */
export class UnlockKey extends SecretBytes {
  /**
   * @param bytes - 32 bytes from a cryptographic random source; they are copied.
   * @throws RangeError if there are more or fewer bytes.
   */
  constructor(bytes: Uint8Array) {
    super(readSecretBytes('an unlock key', bytes, UNLOCK_KEY_BYTES))
  }

  override get kind(): 'unlock key' {
    return 'unlock key'
  }
}

/**
 * Creates an unlock key from 32 random bytes. It calls the random source once.
 *
 * @example
 * ```ts
 * import { createUnlockKey, formatUnlockKey } from 'leastwise/tokens'
 * import { systemRandom } from 'leastwise/tokens/node'
 *
 * using key = createUnlockKey(systemRandom) // wiped at the end of this scope
 * assert.equal(JSON.stringify({ key }).includes('SWMKEY'), false) // a log line does not show it
 * assert.match(formatUnlockKey(key), /^SWMKEY-1-/)
 * ```
 */
export function createUnlockKey(random: RandomSource): UnlockKey {
  return moveIntoSecret(UnlockKey, draw(random, UNLOCK_KEY_BYTES))
}

/**
 * Accepts only the canonical form, so that a caller may store or compare the text.
 * The public function of this name, in `parse.ts`, also reads untidy files.
 */
export function parseUnlockKey(text: string): UnlockKey {
  return moveIntoSecret(UnlockKey, decodeUnlockKey(text, TokenError))
}

/**
 * Returns the text of an unlock key, `SWMKEY-1-…`. You need this text at each start. Keep it in a safe place,
 * such as a password manager, and apart from the data that it unlocks.
 *
 * @throws TypeError if the key was wiped.
 *
 * @example
 * ```ts
 * import { createUnlockKey, formatUnlockKey, parseUnlockKey } from 'leastwise/tokens'
 * import { systemRandom } from 'leastwise/tokens/node'
 *
 * using key = createUnlockKey(systemRandom)
 * const text = formatUnlockKey(key) // for the operator, and for the option `unlockKey` of a block
 * assert.equal(formatUnlockKey(parseUnlockKey(text)), text)
 * ```
 */
export function formatUnlockKey(key: UnlockKey): string {
  return key.expose(encodeUnlockKey)
}
