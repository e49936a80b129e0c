// A host's test that refuses each unmocked request. The arguments are the mock's package, and what is imported first.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync } from 'node:fs'
import http from 'node:http'

const [name, first] = process.argv.slice(2)

async function blockRequests() {
  if (name.startsWith('nock')) (await import(name)).default.disableNetConnect()
  else (await import(`${name}/node`)).setupServer().listen({ onUnhandledRequest: 'error', onUnhandledFrame: 'error' })
}

const listen = async (server) => {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `127.0.0.1:${server.address().port}`
}

if (first === 'mock') await blockRequests()
const { memoryStore, openCa, openIdentity } = await import('leastwise/identity/node')
const { openJoinTokens } = await import('leastwise/tokens/node')
const { connectManager } = await import('leastwise/operator')
const { openManager } = await import('leastwise')
if (first !== 'mock') await blockRequests()

const own = await listen(http.createServer((_request, response) => response.end()))
const status = await once(http.get(`http://${own}`), 'response').then(([{ statusCode }]) => statusCode, String)
assert.notEqual(status, 200, 'the mock blocks nothing')

const ca = await openCa({ store: memoryStore() })
const tokens = await openJoinTokens({ store: memoryStore(), trustBundle: ca.trustBundle })
const me = await openIdentity({ store: memoryStore(), ca })
const url = `https://${await listen(me.serveHttps({ tokens }))}`
const { token } = await tokens.create({ role: 'worker' })
const worker = await openIdentity({ store: memoryStore(), url, token, signal: AbortSignal.timeout(30_000) })
await worker.renewNow()
console.log('the worker has joined')

const directory = mkdtempSync('manager-')
const manager = await openManager({ directory, listen: '127.0.0.1:0' })
assert.deepEqual(await (await connectManager({ directory })).secrets.list(), [])
await manager.close()
console.log('the local socket works')
process.exit()
