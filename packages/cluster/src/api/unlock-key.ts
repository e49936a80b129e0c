import { createUnlockKey as createKey, formatUnlockKey } from '@leastwise/tokens'
import { systemRandom } from '@leastwise/tokens/node'

/**
 * Creates an unlock key, as a string. Store the key safely before you use it to lock a manager or a journal. A locked
 * manager or journal cannot be opened without the key.
 */
export function createUnlockKey(): string {
  using key = createKey(systemRandom)
  return formatUnlockKey(key)
}
