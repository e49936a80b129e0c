import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { onTestFinished } from 'vitest'
import { listen, respond } from './network.ts'

/** Opens a cluster until the end of the test. Its secret `card` is for the zone `pay`, and holds the cluster's id. */
export async function openTenant(terms: { readonly zone?: string } = {}) {
  const shared = { store: memoryStore(), unlockKey: generateUnlockKey() }
  const ca = await openCa(shared)
  const tokens = await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle })
  const secrets = await openSecrets({ ...shared, ca })
  const me = await openIdentity({ ...shared, ca })
  const server = me.serveHttps({ tokens, secrets }, respond)
  const port = await listen(server)
  const { token } = await tokens.create({ role: 'worker', uses: 2, ...terms })
  const worker = await openIdentity({ store: memoryStore(), url: `https://127.0.0.1:${port}`, token })
  await secrets.put('card', ca.clusterId, { zones: ['pay'] })
  const close = async () => {
    for (const block of [worker, me, secrets, tokens, ca]) await block.close()
  }
  onTestFinished(close)
  return { ca, tokens, secrets, me, server, port, token, worker, close }
}
