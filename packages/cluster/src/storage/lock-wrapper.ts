import { hash } from 'node:crypto'
import { type DerivedKeyWrapper, derivedKeyWrapper } from '@leastwise/raftlog'
import { parseUnlockKey, type UnlockKey } from '@leastwise/tokens'
import { systemRandom } from '@leastwise/tokens/node'

// At one go: a hash that is an object keeps the last block that it has seen until the garbage collector takes it.
const sha512 = (data: Uint8Array): Uint8Array => hash('sha512', data, 'buffer')

/** What wraps under an unlock key until it is told to forget it. */
export const lockWith = (key: UnlockKey): DerivedKeyWrapper =>
  key.expose((bytes) => derivedKeyWrapper(bytes, systemRandom, sha512))

/**
 * The wrapper that an unlock key stands for, as the operator types the key: one line, spaces around it do not matter. The bytes
 * that were given are wiped.
 */
export function wrapperOf(unlockKey: Uint8Array): DerivedKeyWrapper {
  let text: string
  try {
    text = new TextDecoder('utf-8', { fatal: true }).decode(unlockKey).trim()
  } catch {
    text = ''
  }
  unlockKey.fill(0)
  using key = parseUnlockKey(text)
  return lockWith(key)
}
