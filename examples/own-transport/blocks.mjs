import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'

const shared = { store: memoryStore(), unlockKey: generateUnlockKey() }
export const ca = await openCa(shared)
const trustBundle = () => ca.trustBundle
export const tokens = await openJoinTokens({ ...shared, trustBundle })
export const secrets = await openSecrets({ ...shared, ca })
export const identity = await openIdentity({ store: memoryStore(), ca })
