import { writeFile } from 'node:fs/promises'
import * as grpc from '@grpc/grpc-js'
import { ca, identity, tokens } from './blocks.mjs'
import { decode, encode } from './codec.mjs'

const service = new grpc.Server()
function addMethod(name, answer) {
  async function handle(call, respond) {
    try {
      respond(null, await answer(call))
    } catch (error) {
      respond({ code: grpc.status.PERMISSION_DENIED, details: error.code })
    }
  }
  service.register(`/Cluster/${name}`, handle, encode, decode, 'unary')
}

addMethod('Join', async ({ request: { token, csr } }) => {
  const certificate = await ca.sign(csr, await tokens.redeem(token, { csr }))
  // The token may have been revoked while the CA signed.
  await tokens.redeem(token, { csr })
  return certificate
})
addMethod('Renew', (call) => {
  return ca.renew(call.request.csr, () => identity.peerOf(call))
})
addMethod('Evictions', (call) => {
  identity.peerOf(call) // Throws for an unauthenticated client.
  return ca.evictions()
})

const { token } = await tokens.create({ role: 'worker' })
await writeFile('worker.token', token, { mode: 0o600 })
await writeFile('root.pem', ca.trustBundle)

const server = identity.serveGrpc(grpc, service)
server.listen(8443, '127.0.0.1', () => console.log('listening'))
