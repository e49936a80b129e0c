import { readFile } from 'node:fs/promises'
import { promisify } from 'node:util'
import * as grpc from '@grpc/grpc-js'
import { memoryStore, openIdentity } from 'leastwise/identity/node'
import { decode, encode } from './codec.mjs'

const target = '127.0.0.1:8443'
async function call(name, message, channels) {
  // The channel brings its own TLS, so gRPC ignores these credentials.
  const client = new grpc.Client(target, grpc.credentials.createInsecure(), {
    channelOverride: channels.grpcChannel(grpc, { target }),
  })
  const send = promisify(client.makeUnaryRequest).bind(client)
  const deadline = Date.now() + 10_000
  try {
    return await send(`/Cluster/${name}`, encode, decode, message, { deadline })
  } finally {
    client.close()
  }
}

const token = await readFile('worker.token', 'utf8')
const identity = await openIdentity({
  store: memoryStore(), // A real worker has a `directory`.
  token,
  trustBundle: await readFile('root.pem', 'utf8'),
  join: (csr, options) => call('Join', { token, csr }, options),
  renew: (csr, options) => call('Renew', { csr }, options),
})

async function fetchEvictions() {
  await identity.updateEvictions(await call('Evictions', {}, identity))
}
setInterval(() => fetchEvictions().catch(console.error), 10_000)
await fetchEvictions()

await identity.renewNow()
console.log('joined and renewed')
