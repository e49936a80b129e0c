import { openCa, openIdentity } from 'leastwise/identity/node'
import { unlockKey } from './unlock-key.mjs'
import { vaultSigner } from './vault-signer.mjs'

const shared = { directory: 'server', unlockKey }
const ca = await openCa({ ...shared, key: await vaultSigner('shop-root', 1) })
const identity = await openIdentity({ directory: 'server', unlockKey, ca })
console.log(`this server has the role ${identity.role}`)
await identity.close()
await ca.close()
