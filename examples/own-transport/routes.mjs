import { once } from 'node:events'
import { createServer } from 'node:https'
import { json } from 'node:stream/consumers'
import { ca, identity, secrets } from './blocks.mjs'
import { join } from './join.mjs'

async function answer(request) {
  if (request.url === '/trust') return ca.trustBundle

  const size = Number(request.headers['content-length'] ?? Infinity)
  if (size > 16_384) throw new Error('the request is too large')
  const { csr, token, after } = await json(request)
  if (request.url === '/join') return await join(csr, token)
  if (request.url === '/renew') {
    return await ca.renew(csr, () => identity.peerOf(request))
  }

  const peer = identity.peerOf(request, 'worker')
  if (request.url === '/evictions') return await ca.evictions()
  return await secrets.assignments(peer, after)
}

const options = identity.serverOptions()
const server = createServer(options, async (request, response) => {
  try {
    response.end(await answer(request))
  } catch (error) {
    response.writeHead(403, { connection: 'close' })
    response.end(String(error.code ?? 'BAD_REQUEST'))
  }
})
await once(server.listen(8443, '127.0.0.1'), 'listening')
