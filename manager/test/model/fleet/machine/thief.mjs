// The thief of a join token, of a worker's disk or of a server's backup, in a fleet of the blocks. It verifies no server
// and ignores each refusal, so only the servers can keep it out. It follows and confirms root rotations.
import { failureOf, report } from './outbox.mjs'
import { load } from './packages.mjs'
import { send } from './requests.mjs'

const { memoryStore, openCa, openIdentity } = await load('identity/node')
const { openJoinTokens } = await load('tokens/node')

const ignore = () => {}

/** The digest in a token is public, so the thief puts in that of the current root. */
async function withDigestOf(trustBundle, token) {
  const own = await openJoinTokens({ store: memoryStore(), trustBundle })
  const [, , digest] = (await own.create({ role: 'worker' })).token.split('-')
  await own.close()
  return token.split('-').with(2, digest).join('-')
}

async function storeWith(records) {
  const [store, [{ index: first }]] = [memoryStore(), records]
  for (let index = 0; index < first; index += 1) await store.append('ca', index, new Uint8Array(1))
  for (const { index, record } of records) await store.append('ca', index, Buffer.from(record, 'base64'))
  await store.trim('ca', first)
  return store
}

/** Signs a certificate with the stolen root, and returns its TLS options. */
async function forge(ca, grant) {
  const sign = async (csr) => await ca.sign(csr, grant)
  const me = await openIdentity({ store: memoryStore(), trustBundle: ca.trustBundle, join: sign, renew: sign })
  const { cert, key } = me.tls()
  await me.close()
  return { cert, key }
}

/** A backup is a server's directory with `unlockKey`, and with the CA's `records` if the servers share a store. */
export async function thief({ host, directory, token, unlockKey, records }) {
  const gains = { certificates: 0, values: [] }
  const [identities, forgeries] = [new Map(), new Map()]
  const post = async (path, tls, body) =>
    await send(`https://${host}:${path}`, { ...tls, method: 'POST', rejectUnauthorized: false, agent: false }, body)
  const call = async (route, tls, message) =>
    JSON.parse(await post(`8443/.leastwise/v1/${route}`, tls, JSON.stringify(message)))

  async function certify(route, tls, message) {
    const { certificate } = await call(route, tls, message).catch((error) => {
      report('event', { event: `${route}: ${failureOf(error).code}` })
      throw error
    })
    gains.certificates += 1
    return certificate
  }

  async function hold(name, options) {
    const renew = async (csr) => await certify('renew', identities.get(name)?.tls(), { csr })
    const me = await openIdentity({ ...options, renew, onRenewalFailed: ignore })
    await identities.get(name)?.close()
    identities.set(name, me)
  }

  async function getIdentities() {
    const { trustBundle } = await call('trust', {}, {})
    const enter = async (name, join) => await hold(name, { store: memoryStore(), trustBundle, join }).catch(ignore)
    if (token !== undefined) {
      const fitted = await withDigestOf(trustBundle, token)
      await enter(identities.size, async (csr) => await certify('join', {}, { csr, token: fitted }))
    }
    for (const [nodeId, tls] of forgeries) await enter(nodeId, async (csr) => await certify('renew', tls, { csr }))
  }

  async function readSecrets(tls) {
    const { changes } = JSON.parse((await call('secrets', tls, { after: '' })).set)
    for (const { item } of changes) if (item.secret !== undefined) gains.values.push(atob(item.secret.value))
  }

  async function use(me) {
    await post('8080/list', me.tls(), '').then(me.updateEvictions).catch(ignore)
    await me.renewNow().catch(ignore)
    await readSecrets(me.tls()).catch(ignore)
  }

  const ca =
    unlockKey && (await openCa({ ...(records ? { store: await storeWith(records) } : { directory }), unlockKey }))
  if (token === undefined) await hold('disk', { directory, unlockKey })
  return {
    forge: async (grant) => void forgeries.set(grant.nodeId, await forge(ca, grant)),
    attack: async () => {
      await getIdentities().catch(ignore)
      await Promise.allSettled([...[...identities.values()].map(use), ...[...forgeries.values()].map(readSecrets)])
    },
    gains: () => gains,
  }
}
