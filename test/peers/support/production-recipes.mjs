// Uses the recipes of unlock-key.md and temporary-nodes.md in docs/blocks, whose files lie beside this one.
import assert from 'node:assert/strict'
import { createSecretKey, randomBytes, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { generateKeyPair, SignJWT } from 'jose'
import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { openJoinTokens } from 'leastwise/tokens/node'

const load = (name) => import(`./${name}.mjs`)
const { deriveUnlockKey } = await load('unlock-key')
const { acceptJwts } = await load('accept-jwts')

for (const empty of ['', Buffer.alloc(0), new ArrayBuffer(0), createSecretKey(Buffer.alloc(0))])
  assert.throws(() => deriveUnlockKey(empty), /empty/)
assert.equal(deriveUnlockKey(createSecretKey(Buffer.from('short'))), deriveUnlockKey('short'))

const shared = { store: memoryStore(), unlockKey: deriveUnlockKey(randomBytes(32)) }
const ca = await openCa(shared)
const { trustBundle } = ca
const tokens = await openJoinTokens({ ...shared, trustBundle })
const secrets = await openSecrets({ ...shared, ca })
const events = new Set()
const me = await openIdentity({ ...shared, ca, onEvent: ({ event }) => events.add(event) })

const [platform, stranger, used] = [await generateKeyPair('ES256'), await generateKeyPair('ES256'), new Set()]
const isFirstUse = (id) => !used.has(id) && Boolean(used.add(id))
const rules = { keys: platform.publicKey, issuer: 'platform', audience: 'fleet', subject: 'shop', isFirstUse }
const server = me.serveHttps({ tokens: acceptJwts(tokens, rules), secrets })
await once(server.listen(0, '127.0.0.1'), 'listening')

const url = `https://127.0.0.1:${server.address().port}`
const join = (token) => openIdentity({ store: memoryStore(), url, trustBundle, token: () => token })
const sign = ({ privateKey }, sub) =>
  new SignJWT({ iss: 'platform', aud: 'fleet', sub, jti: randomUUID() })
    .setProtectedHeader({ alg: 'ES256' })
    .setExpirationTime('10m')
    .sign(privateKey)

const jwt = await sign(platform, 'shop')
const identity = await join(jwt)
assert.equal(identity.zone, 'ci')
await assert.rejects(join(jwt), { code: 'TOKEN_EXHAUSTED' })
for (const wrong of [await sign(stranger, 'shop'), await sign(platform, 'other'), 'text'])
  await assert.rejects(join(wrong), { code: 'TOKEN_UNKNOWN' })
await (await join((await tokens.create({ role: 'worker' })).token)).close()

await identity.close()
assert.deepEqual([...events], ['node-joined', 'join-refused'])

server.close()
for (const block of [me, secrets, tokens, ca]) await block.close()
console.log('the recipes work')
