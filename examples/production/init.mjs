// Creates the unlock key and the cluster if they are missing, and prints the cluster's id.
// With FORMER_UNLOCK_KEY_FILE, it locks the cluster's state and this server's identity with the new key.
import { randomUUID } from 'node:crypto'
import { closeSync, existsSync, fsyncSync, linkSync, openSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { openIdentity } from 'leastwise/identity/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { commonOptions, directory, openState, unlockKeyFile } from './state.mjs'

/** The file appears whole or not at all, and is on the disk before any state depends on it. */
function createUnlockKey() {
  const draft = `${unlockKeyFile}.${randomUUID()}`
  try {
    writeFileSync(draft, generateUnlockKey(), { flush: true })
    linkSync(draft, unlockKeyFile) // Unlike a rename, this never replaces a key.
  } finally {
    rmSync(draft, { force: true })
  }
  const folder = openSync(dirname(unlockKeyFile))
  fsyncSync(folder)
  closeSync(folder)
}

if (!existsSync(unlockKeyFile)) createUnlockKey()

const state = await openState({ mayCreate: true })
if (process.env.FORMER_UNLOCK_KEY_FILE && existsSync(join(directory, 'identity.key'))) {
  const identity = await openIdentity({ ...commonOptions(), directory, ca: state.ca })
  await identity.close()
}
console.log(state.ca.clusterId)
await state.close()
