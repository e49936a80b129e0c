import { writeFileSync } from 'node:fs'
import { generateUnlockKey } from 'leastwise/identity/node'
import { vaultWrapper } from './vault.mjs'

const unlockKey = Buffer.from(generateUnlockKey())
const wrapped = await vaultWrapper('shop-kek').wrap(unlockKey)
writeFileSync('unlock-key.wrapped', wrapped, { flag: 'wx', flush: true })
