import { createUnlockKey as createKey, formatUnlockKey } from '@leastwise/tokens'
import { systemRandom } from '@leastwise/tokens/node'

/** Makes an unlock key, as text. Keep it in a safe place before you lock a manager or journal with it: nothing else opens them. */
export function createUnlockKey(): string {
  using key = createKey(systemRandom)
  return formatUnlockKey(key)
}
