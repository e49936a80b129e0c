// A server calls its agent with a proof, and the agent checks that the caller is a manager.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { openManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'

process.chdir(process.argv[2] ?? 'data')
const manager = await openManager({ directory: 'manager', listen: '127.0.0.1:0' })
const { token } = await manager.tokens.create({ role: 'worker' })

// The agent
const server = createServer().listen(0, '127.0.0.1')
await once(server, 'listening')
const origin = `http://127.0.0.1:${server.address().port}`
const agent = await openAgent({ directory: 'agent', managers: [manager.address], token, origin })
server.on('request', async (request, response) => {
  const status = await agent.http.peerOf(request).then(
    (peer) => (peer !== null && peer.role === 'manager' ? 204 : 401),
    () => 503,
  )
  response.writeHead(status).end()
})

// The server
assert.equal((await manager.http.fetch(`${origin}/restart`, { method: 'POST' })).status, 204)

await agent.close()
await manager.close()
server.close()
