import { once } from 'node:events'
import { createSecureServer } from 'node:http2'
import { createServer as createHttpsServer } from 'node:https'
import { PassThrough } from 'node:stream'
import { type ConnectionOptions, connect, createServer, type TLSSocket, type TlsOptions } from 'node:tls'
import * as grpc from '@grpc/grpc-js'
import { hotTls, systemClock } from 'leastwise/identity/node/parts'
import * as undici from 'undici'
import { expect } from 'vitest'
import { issueOperatorCertificate } from '../../../blocks/membership/src/operator/issue-operator.ts'
import { entry, pure } from '../support/catalogue.ts'
import {
  ca,
  clusterId,
  domains,
  hold,
  manager,
  newId,
  now,
  otherRoot,
  ports,
  root,
  signal,
  trust,
  worker,
} from '../support/cluster.ts'
import { askEcho, createEcho } from '../support/echo.ts'
import { pass } from '../support/mistakes.ts'
import { isServed, listen, respond } from '../support/network.ts'
import { port } from '../support/values.ts'
import { raw } from '../support/watch.ts'

const host = '127.0.0.1'
const crl: string[] = []
for (const module of [grpc, undici]) port(module)

/** Returns the server's end of a connection. */
async function connection(
  serving: TlsOptions = hotTls(manager.tls).serverOptions(),
  calling: ConnectionOptions = hotTls(worker.tls).clientOptions(),
): Promise<TLSSocket> {
  const server = createServer(serving)
  connect({ ...calling, host, port: await listen(server) }).on('error', pass)
  return ((await once(server, 'secureConnection')) as [TLSSocket])[0]
}

pure('options for TLS', ({ identity }) => {
  identity.contextSettingsOf(identity.secureContextOptions(worker.tls))
  identity.serverContextOptions(manager.tls)
  identity.clientContextOptions(worker.tls, 'swarm-manager', { clusterId }, ['h2'])
  identity.anonymousContextOptions([root.der], 'swarm-ca', { clusterId }, ['h2'])
})

entry(
  'the peer of a connection',
  async ({ identity, fails }) => {
    const [socket, roots] = [await connection(), port([root, otherRoot])]
    for (const _ of [1, 2, 3]) {
      const peer = identity.peerOf(socket, { ...trust, roots })!
      expect(peer.role).toBe('worker')
      Object.assign(peer, { role: 'manager' })
      identity.svidOf(socket, { domains, now })
    }
    roots.shift()
    await fails(() => identity.peerOf(socket, { ...trust, roots }))
  },
  { reused: { 'peerOf result': 'lent' } },
)

entry('the operator of a connection', async ({ identity }) => {
  const { pem } = await issueOperatorCertificate(ca, worker.csr, { clusterId, operatorId: newId() }, ports)
  const calling = identity.clientContextOptions({ ...worker.tls, certificateChain: pem }, 'swarm-manager', {
    clusterId,
  })
  const socket = await connection(identity.operatorServerOptions(manager.tls), raw(calling))
  for (const _ of [1, 2]) identity.operatorOf(socket, trust)
})

entry(
  'a peer gate',
  async ({ identity }) => {
    const socket = await connection()
    const seen: object[] = []
    const authorize = (peer: object): void => void seen.push(peer)
    using gate = identity.createPeerGate({
      roots: () => trust.roots,
      evictions: port(hold()),
      now: Date.now,
      whenStale: 'refuse',
      authorize,
    })
    gate.admit(socket)
    for (const peer of seen) Object.assign(peer, { role: 'manager' })
    gate.peers()
    expect(gate.recheck()).toEqual([])
    return gate.peerOf(socket)
  },
  { reused: { 'createPeerGate 0.authorize 0': 'handedOn' } },
)

entry(
  'a registry of connections, and a cache of decisions',
  ({ identity }) => {
    const evicted = new Set<string>()
    const decisions = new Map<string, boolean>()
    const cache = { clear: () => decisions.clear() }
    const registry = identity.createConnectionRegistry({
      caches: [cache],
      authorize: ({ nodeId }) => decisions.get(nodeId) ?? !evicted.has(nodeId),
    })
    const peer = port({ ...worker.peer })
    registry.bind(new PassThrough(), peer)
    expect(registry.peers()[0]).toBe(peer)
    evicted.add(peer.nodeId)
    peer.nodeId = newId()
    expect(registry.recheck()).toEqual([worker.peer])
  },
  { reused: { 'createConnectionRegistry 0.authorize 0': 'handedOn', 'createConnectionRegistry 0.caches': 'live' } },
)

entry('servers and clients that follow renewals', async ({ identity, canary, log }) => {
  const managers = { clusterId, evictions: port(hold()) }
  const [serving, hot] = [identity.hotTls(manager.tls, { admit: pass }), identity.hotTls(worker.tls, { managers })]
  for (const { tls } of [manager, worker]) canary(tls.privateKey)
  const https = createHttpsServer(serving.serverOptions(['http/1.1']), respond)
  const http2 = createSecureServer(serving.serverOptions(), respond)
  for (const server of [https, http2]) serving.serve(server)
  const [at, atHttp2] = [await listen(https), await listen(http2)]

  const agent = identity.hotAgent(hot, { crl })
  await using pool = identity.hotDispatcher(hot, (dial) => new undici.Agent({ connect: dial }), { connect: { crl } })
  const dispatchers = [
    raw(pool).dispatcher,
    raw(identity.createUndiciAgents('test', hot, 'swarm-manager')(undici, { connect: { crl } })),
  ]
  const client = identity.hotHttp2(hot, `https://${host}:${atHttp2}`, { session: { maxSessionMemory: 10 } })
  for (const _ of [1, 2]) {
    await isServed(at, { agent: agent.agent })
    for (const dispatcher of dispatchers) await undici.fetch(`https://${host}:${at}`, { dispatcher })
    await once(identity.resetsApart(await client.request('GET', '/', {}, {})).resume(), 'end')
    hot.update(worker.tls)
  }
  const socket = identity.secureWithin(60_000, hot.dial({ host, port: atHttp2, protocols: ['h2'] }))
  await once(socket, 'secureConnect')
  hot.isCurrent(socket.destroy())
  hot.connections()
  await hot.drain({ clock: systemClock, deadlineMs: 0, signal })
  log('servers', [https, http2])
  for (const one of [agent, client]) one.close()
})

entry('gRPC that follows renewals', async ({ identity, log }) => {
  const [serving, hot] = [hotTls(manager.tls), hotTls(worker.tls)].map(port) as [
    ReturnType<typeof hotTls>,
    ReturnType<typeof hotTls>,
  ]
  const service = createEcho((call) => log('socket', identity.socketOfGrpcCall(call)))
  const own = createServer(serving.serverOptions())
  identity.serveGrpc(serving, own, () => service.createConnectionInjector(grpc.ServerCredentials.createInsecure()))
  const made = identity.createGrpcServer('test', grpc, service, {
    options: serving.serverOptions(),
    serve: () => serving,
  })
  for (const server of [own, made]) {
    const channel = identity.hotGrpcChannel(hot, grpc, {
      target: `${host}:${await listen(server)}`,
      channel: { 'grpc.enable_retries': 0 },
    })
    hot.update(worker.tls)
    await askEcho(raw(channel))
    channel.close()
  }
})
