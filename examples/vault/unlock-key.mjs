import { readFileSync } from 'node:fs'
import { vaultWrapper } from './vault.mjs'

const wrapped = readFileSync('unlock-key.wrapped')
export const unlockKey = await vaultWrapper('shop-kek').unwrap(wrapped)
if (unlockKey === null) {
  throw new Error('unlock-key.wrapped is damaged, or belongs to another KEK')
}
