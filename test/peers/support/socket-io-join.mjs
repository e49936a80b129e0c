// A server of the pure functions, which passes on the objects that Socket.IO delivers.
// Prints the answer to each message.
import { once } from 'node:events'
import { createServer } from 'node:http'
import {
  createCsr,
  issueCertificate,
  openAuthority,
  parseCertificate,
  selfSignedRoot,
  verifyCsr,
  verifyPeer,
} from 'leastwise/identity'
import { createNodeKey, systemPorts } from 'leastwise/identity/node'
import { createId, mintJoinToken, redeemJoinToken, tokenRegistry } from 'leastwise/tokens'
import { Server } from 'socket.io'
import { io } from 'socket.io-client'

const signer = createNodeKey()
const root = await selfSignedRoot(signer, systemPorts)
const ca = await openAuthority({ certificate: root, signer }, systemPorts)
const clusterId = createId(systemPorts.random)
const cluster = { ...systemPorts, clusterId, roots: [root], trustBundle: root.pem }
let registry = tokenRegistry.initial

function apply(result) {
  registry = result.events.reduce(tokenRegistry.evolve, registry)
  return result
}

async function join(token, csr, forIssuer) {
  await verifyCsr(forIssuer, cluster.verifier)
  const { nodeId, role } = apply(redeemJoinToken(registry, token, { ...cluster, csr }))
  const { pem } = await issueCertificate(ca, forIssuer, { clusterId, nodeId, role, lifetimeMs: 3_600_000 }, cluster)
  return { nodeId, role, pem }
}

const ROUTES = {
  join: ({ token, csr }) => join(token, csr, csr),
  joinByDer: ({ token, csr }) => join(token, csr, csr.der),
  verify: (certificate) => verifyPeer([certificate], cluster),
}
const http = createServer()
const server = new Server(http)
server.on('connection', (socket) => {
  for (const [name, route] of Object.entries(ROUTES))
    socket.on(name, (message, reply) =>
      route(message).then(reply, (error) => reply({ code: error.code ?? error.message })),
    )
})
await once(http.listen(0, '127.0.0.1'), 'listening')

const client = io(`http://127.0.0.1:${http.address().port}`, { transports: [process.argv[2]] })
const send = (route, message) => client.emitWithAck(route, message)
const [token, workerToken] = ['manager', 'worker'].map(
  (role) => apply(mintJoinToken(registry, { role }, cluster)).token,
)
const [first, second] = [await createCsr(createNodeKey()), await createCsr(createNodeKey())]

const manager = await send('join', { token, csr: first })
const publicKey = Buffer.concat([second.publicKey, Buffer.from('chosen bytes'), second.publicKey])
const longerKey = await send('join', { token: workerToken, csr: { ...second, publicKey } })
const worker = await send('join', { token: workerToken, csr: second })

// Socket.IO drops getters, so a sender has to spell out the fields of a certificate.
const leaf = parseCertificate(worker.pem)
const getters = Object.getOwnPropertyNames(Object.getPrototypeOf(leaf)).filter((name) => name !== 'constructor')
const fields = { ...leaf, ...Object.fromEntries(getters.map((name) => [name, leaf[name]])) }
const { subject, altNames, dnsNames } = parseCertificate(manager.pem)
const answers = {
  manager,
  longerKey,
  worker,
  retry: await send('join', { token, csr: first }),
  retryByDer: await send('joinByDer', { token, csr: first }),
  otherDer: await send('join', { token, csr: { ...first, der: second.der } }),
  otherDerAlone: await send('joinByDer', { token, csr: { ...first, der: second.der } }),
  certificate: await send('verify', leaf),
  allFields: await send('verify', fields),
  otherSubject: await send('verify', { ...fields, subject, altNames, dnsNames }),
}
console.log(JSON.stringify(answers, [...Object.keys(answers), 'code', 'nodeId', 'role']))
client.close()
await server.close()
