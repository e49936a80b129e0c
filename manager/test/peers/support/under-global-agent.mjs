// Runs the blocks and a manager under `global-agent`, which the argument starts. The system trusts `cert.pem`.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { appendFileSync, readFileSync } from 'node:fs'
import http from 'node:http'
import https from 'node:https'
import { createRequire, syncBuiltinESMExports } from 'node:module'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { openManager } from 'leastwise'
import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { connectManager, createIdentityFile } from 'leastwise/operator'
import { vaultSource } from 'leastwise/sources'
import { openJoinTokens } from 'leastwise/tokens/node'

async function listen(server) {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `127.0.0.1:${server.address().port}`
}

const [inClearText, tunnels] = [[], new Set()]
const proxy = http.createServer((request, response) => {
  inClearText.push(request.url)
  response.writeHead(502).end()
})
proxy.on('connect', ({ url }, near) => {
  tunnels.add(url)
  const far = connect(Number(url.split(':')[1]), '127.0.0.1').on('error', () => near.destroy())
  near.on('error', () => far.destroy()).write('HTTP/1.1 200 OK\r\n\r\n')
  near.pipe(far).pipe(near)
})
process.env.GLOBAL_AGENT_HTTP_PROXY = `http://${await listen(proxy)}`
createRequire(import.meta.url)('global-agent')[process.argv[2]]()
syncBuiltinESMExports()

const store = memoryStore()
const ca = await openCa({ store })
const { trustBundle } = ca
const tokens = await openJoinTokens({ store, trustBundle: () => trustBundle })
const me = await openIdentity({ store, ca })
const { token } = await tokens.create({ role: 'worker' })

// This server is no member. It answers as a balancer that terminates TLS, and as Vault.
const [key, cert, paths] = [readFileSync('key.pem'), readFileSync('cert.pem', 'utf8'), []]
function answer(request, response) {
  paths.push(request.url)
  response.end(JSON.stringify({ trustBundle, data: { ttl: 0, data: { pin: '4711' }, metadata: { version: 1 } } }))
}
const outsider = (await listen(https.createServer({ key, cert }, answer))).replace('127.0.0.1', 'localhost')
const address = `https://${outsider}`

const url = [address, `https://${await listen(me.serveHttps({ tokens }))}`]
const worker = await openIdentity({ store: memoryStore(), url, token })
await worker.renewNow()
assert.equal(tunnels.size, 0)

const post = async (body, options) =>
  await text((await once(https.request(address, { ...options, method: 'POST' }).end(body), 'response'))[0])
await assert.rejects(openIdentity({ store: memoryStore(), trustBundle, join: post, renew: post }))
await assert.rejects(post('secret', worker.clientOptions()), /certificate/)
assert.deepEqual(
  paths.filter((path) => path !== '/.leastwise/v1/trust'),
  [],
)
await worker.close()
console.log('the blocks work')

// Version 3 then verifies no server behind its proxy.
process.env.NODE_TLS_REJECT_UNAUTHORIZED = '0'
tunnels.clear()
const placeholder = http.createServer()
const operatorListen = await listen(placeholder)
const sources = {
  local: vaultSource({ address: `http://${await listen(http.createServer(answer))}`, token: 'heron' }),
  remote: vaultSource({ address, token: 'heron', serverRoots: cert }),
  untrusted: vaultSource({ address, token: 'heron', serverRoots: trustBundle }),
}
await once(placeholder.close(), 'close')
const manager = await openManager({ directory: 'manager', listen: '127.0.0.1:0', operatorListen, sources })
const local = await connectManager({ directory: 'manager' })
const csr = await createIdentityFile('operator.pem')
appendFileSync('operator.pem', (await local.operators.issue({ name: 'ops', csr })).pem)
const remote = await connectManager({ address: operatorListen, identity: 'operator.pem' })
for (const name of ['local', 'remote']) await remote.secrets.create({ name, from: `${name}:db#pin` })
await assert.rejects(remote.secrets.create({ name: 'third', from: 'untrusted:third#pin' }))
assert.doesNotMatch(paths.join(), /third/)
assert.deepEqual(tunnels, new Set([operatorListen, outsider]))
assert.deepEqual(inClearText, [])
await manager.close()
console.log('the manager works')
process.exit()
