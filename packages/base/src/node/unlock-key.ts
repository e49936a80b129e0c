import { encodeUnlockKey } from '../text/unlock-key-text.ts'
import { systemRandom } from './crypto.ts'

/**
 * Creates a random unlock key, `SWMKEY-1-…`. Store it safely before you use it, because locked data cannot be decrypted
 * without it.
 *
 * @example
 * ```ts
 * import { generateUnlockKey, openJournal } from 'leastwise/raftlog/node'
 *
 * const unlockKey = generateUnlockKey() // Keep it in a password manager or a key service, and not on this disk.
 * const options = { directory: 'journal', initial: 0, evolve: (count: number) => count + 1 }
 * await (await openJournal({ ...options, unlockKey })).close()
 * await assert.rejects(openJournal(options), { code: 'KEYS_LOCKED' })
 * ```
 */
export function generateUnlockKey(): string {
  const bytes = systemRandom.bytes(32)
  const text = encodeUnlockKey(bytes)
  bytes.fill(0)
  return text
}

/** The refusal to create a state while the option `unlockKey` is present and `undefined`. A stored state still opens. */
export const unsetUnlockKeyError = (call: string): TypeError =>
  new TypeError(
    `${call}: unlockKey is undefined, so a new state would be stored unencrypted; give the key, or omit the option if you mean that`,
  )
