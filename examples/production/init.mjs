// Creates the unlock key and the cluster if they are missing, and prints the cluster's id.
import { existsSync, writeFileSync } from 'node:fs'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { openState, unlockKeyFile } from './state.mjs'

if (!existsSync(unlockKeyFile)) writeFileSync(unlockKeyFile, generateUnlockKey(), { flag: 'wx', flush: true })

const state = await openState({ mayCreate: true })
console.log(state.ca.clusterId)
await state.close()
