// Creates the unlock key and the cluster if they are missing, and prints the cluster's id.
// With FORMER_UNLOCK_KEY_FILE, it locks the cluster's state and this server's identity with the new key.
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { openIdentity } from 'leastwise/identity/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { commonOptions, directory, openState, unlockKeyFile } from './state.mjs'

if (!existsSync(unlockKeyFile)) writeFileSync(unlockKeyFile, generateUnlockKey(), { flag: 'wx', flush: true })

const state = await openState({ mayCreate: true })
if (process.env.FORMER_UNLOCK_KEY_FILE && existsSync(join(directory, 'identity.key'))) {
  const identity = await openIdentity({ ...commonOptions(), directory, ca: state.ca })
  await identity.close()
}
console.log(state.ca.clusterId)
await state.close()
