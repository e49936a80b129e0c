import { createUnlockKey as createKey, formatUnlockKey } from '@leastwise/tokens'
import { systemRandom } from '@leastwise/tokens/node'

/**
 * Creates an unlock key, as a string. Store it safely before you lock a manager or journal with it: nothing else opens
 * them.
 */
export function createUnlockKey(): string {
  using key = createKey(systemRandom)
  return formatUnlockKey(key)
}
