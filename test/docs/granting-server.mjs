// The server that docs/operations/deploy.md assumes. It grants one task to each worker that joins.
import { writeFileSync } from 'node:fs'
import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'

const shared = { store: memoryStore(), unlockKey: generateUnlockKey() }
const ca = await openCa(shared)
const tokens = await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle })
const secrets = await openSecrets({ ...shared, ca })
await secrets.put('db', 'correct horse')

async function onEvent({ event, nodeId }) {
  if (event === 'node-joined') await secrets.grant({ taskId: 'report', nodeId, files: { password: 'db' } })
}
const me = await openIdentity({ store: memoryStore(), onEvent, ca })
writeFileSync('token', (await tokens.create({ role: 'worker' })).token, { mode: 0o600 })
me.serveHttps({ tokens, secrets }).listen(8443, '10.0.0.1', () => process.stdout.write('ready\n'))
