// Prints what each kind of server says to a client of the next root, and to a client of another CA.
import { createPrivateKey } from 'node:crypto'
import { once } from 'node:events'
import { createSecureServer } from 'node:http2'
import { createServer, get } from 'node:https'
import { createServer as createTcpServer } from 'node:net'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { createSecureContext } from 'node:tls'
import * as lw from 'leastwise/identity/node'
import { createCsr, issueCertificate, openAuthority, selfSignedRoot } from 'leastwise/identity/parts'

const ca = await lw.openCa({ store: lw.memoryStore() })
async function join(letter) {
  const sign = (csr) => ca.sign(csr, { nodeId: letter.repeat(25), role: 'worker' })
  const member = await lw.openIdentity({
    store: lw.memoryStore(),
    trustBundle: ca.trustBundle,
    join: sign,
    renew: sign,
  })
  await member.updateEvictions(await ca.evictions())
  return member
}
const [me, client] = [await join('a'), await join('b')]
const before = client.certificate
await ca.rotateRoot()
await client.updateEvictions(await ca.evictions())
while (client.certificate === before) await sleep(20)
const ahead = { cert: client.certificate, key: client.tls().key }

const ports = { now: Date.now(), random: lw.systemRandom, digest: lw.systemDigest, verifier: lw.systemVerifier }
const [signer, key] = [lw.createNodeKey(), lw.createNodeKey()]
const partner = await openAuthority({ certificate: await selfSignedRoot(signer, ports), signer }, ports)
const claim = { clusterId: ca.clusterId, nodeId: 'c'.repeat(25), role: 'manager', lifetimeMs: 3_600_000 }
const der = { key: Buffer.from(lw.exportPrivateKey(key)), format: 'der', type: 'pkcs8' }
const forged = {
  cert: (await issueCertificate(partner, await createCsr(key), claim, ports)).pem,
  key: createPrivateKey(der).export({ format: 'pem', type: 'pkcs8' }),
}

function tellRole(request, response) {
  try {
    response.end(me.peerOf(request).role)
  } catch {
    response.writeHead(403).end()
  }
}
const own = me.serverOptions()
const bothRoots = { ...own, ca: [me.trustBundle, partner.certificate.pem] }
const SNICallback = (_name, done) => done(null, createSecureContext(bothRoots))
const behindTcp = (accept) => createTcpServer((socket) => accept(socket))
const SERVERS = {
  plain: () => createServer(own, tellRole),
  twoRoots: () => createServer({ ...bothRoots, SNICallback }, tellRole),
  http2: () => createSecureServer({ ...own, allowHTTP1: true }, tellRole),
  serveHttps: () => me.serveHttps({}, tellRole),
  streams: () => behindTcp(me.serveHttps({}, tellRole).accept),
}

async function ask(create, options) {
  const server = create().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address()
  const sent = get({ ...options, host: '127.0.0.1', port, agent: false, rejectUnauthorized: false })
  const [response] = await once(sent, 'response').catch(() => [])
  return response?.statusCode === 200 ? await text(response) : 'refused'
}
const [answers, servername] = [{}, 'swarm-worker']
for (const [name, create] of Object.entries(SERVERS))
  answers[name] = [
    await ask(create, { ...ahead, servername }),
    await ask(create, ahead),
    await ask(create, { ...forged, servername }),
  ].join(' ')
process.stdout.write(`${JSON.stringify(answers)}\n`, () => process.exit())
