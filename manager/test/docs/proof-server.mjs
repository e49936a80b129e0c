// The server at https://app.example that a page assumes, and a node in the directory `agent` that has joined it.
import { readFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { openManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'

const [cert, key] = ['pem', 'key'].map((ending) => readFileSync(`/etc/ssl/private/app.example.${ending}`))
const manager = await openManager({ directory: 'manager', url: 'https://app.example/leastwise' })
const server = createServer({ cert, key }, async (request, response) => {
  response.writeHead((await manager.http.peerOf(request)) === null ? 401 : 204).end()
})
manager.http.attach(server.listen(443))
const { token } = await manager.tokens.create({ role: 'worker' })
await openAgent({ directory: 'agent', managers: [manager.address], token })
console.log('joined')
