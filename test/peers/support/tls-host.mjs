// Runs a CA, its server and a worker with the clients of `tls-clients.mjs`. Each line of the input names a step, and
// gets one line of JSON as its answer.

import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { Agent, get } from 'node:https'
import { createConnection } from 'node:net'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'node:tls'
import { inspect } from 'node:util'
import grpc from '@grpc/grpc-js'
import { createCsr } from 'leastwise/identity'
import * as lw from 'leastwise/identity/node'
import pino from 'pino'
import { WebSocketServer } from 'ws'
import { createLoginClients, createNodeClients, createStaleClient } from './tls-clients.mjs'

const ca = await lw.openCa({ store: lw.memoryStore() })
const manager = await lw.openIdentity({ store: lw.memoryStore(), ca })
const served = { manager }
const keys = new Set()

async function listen(server) {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `127.0.0.1:${server.address().port}`
}

async function startNodeServers() {
  const server = manager.serveHttps({}, (request, response) => {
    Object.assign(served, { server, request, response, socket: request.socket, peer: manager.peerOf(request) })
    response.writeHead(500, { connection: 'close' }).end()
  })
  new WebSocketServer({ server }).on('connection', (webSocket) => Object.assign(served, { webSocket }))
  const service = new grpc.Server()
  const grpcServer = manager.serveGrpc(grpc, service)
  const ask = (call, respond) => {
    Object.assign(served, { service, grpcServer, call })
    respond({ code: grpc.status.INTERNAL, details: manager.peerOf(call).role })
  }
  service.register('/ask', ask, Buffer.from, String, 'unary')
  return { url: `https://${await listen(server)}`, target: await listen(grpcServer) }
}

/** The first certificate lasts ten seconds, which is the least. */
async function joinWorker() {
  const grant = { nodeId: 'w'.repeat(25), role: 'worker' }
  const identity = await lw.openIdentity({
    store: lw.memoryStore(),
    trustBundle: ca.trustBundle,
    join: (csr) => ca.sign(csr, { ...grant, lifetimeMs: 10_000 }),
    renew: (csr) => ca.sign(csr, { ...grant, lifetimeMs: 3_600_000 }),
  })
  await identity.updateEvictions(await ca.evictions())
  return identity
}

/** Returns what a logger, an uncaught error and JSON print of a value. */
function print(value) {
  const everything = { depth: 8, showHidden: true, maxStringLength: null, breakLength: Infinity }
  const lines = [inspect(value, everything), inspect(value, { ...everything, customInspect: false })]
  const logger = pino({}, { write: (line) => lines.push(line) })
  logger.error(value)
  try {
    lines.push(JSON.stringify(value))
  } catch {
    // A circular value has no JSON.
  }
  return lines.join('\n')
}

function tlsOf(identity) {
  const roots = Object.getOwnPropertyDescriptors({
    get ca() {
      return identity.trustBundle
    },
  })
  return (options = {}) => identity.tls(Object.defineProperties({ ...options }, roots))
}

const state = {}

async function logIn() {
  const failures = {}
  for (const [name, call] of Object.entries(state.clients)) {
    for (const identity of [manager, state.worker]) keys.add(identity.tls().key.toString())
    try {
      state.handedOut[name] = await call()
    } catch (error) {
      state.handedOut[name] = { error }
      failures[name] = `${error.message} ${error.cause?.message ?? ''}`
    }
  }
  return failures
}

const STEPS = {
  async issueHostCertificate() {
    const key = lw.createNodeKey()
    const cert = await ca.signHost((await createCsr(key)).pem, { hosts: ['127.0.0.1'] })
    return { cert, key: lw.exportPrivateKey(key, 'pem'), ca: ca.trustBundle }
  },
  async createClients(servers) {
    const nodeServers = await startNodeServers()
    const worker = await joinWorker()
    const tls = tlsOf(worker)
    const stale = createStaleClient(tls, servers.https)
    const firstExpiry = Date.parse(new X509Certificate(worker.certificate).validTo)
    const clients = { ...createLoginClients(tls, servers), ...createNodeClients(worker, nodeServers), stale }
    Object.assign(state, { worker, clients, firstExpiry, handedOut: {}, url: servers.https.url })
    keys.add(worker.tls().key.toString())
    return await stale().then(() => Object.keys(clients))
  },
  logIn,
  async awaitFirstExpiry() {
    await state.worker.renewNow()
    await sleep(state.firstExpiry + 1500 - Date.now())
  },
  async rotateRoot() {
    await ca.rotateRoot()
    const identities = [manager, state.worker]
    while (ca.nextRoot !== null || identities.some((identity) => identity.trustBundle !== ca.trustBundle)) {
      await state.worker.updateEvictions(await ca.evictions())
      await sleep(50)
    }
  },
  /** Returns the message of the error with which a copy of the options fails, if it gets another `ca`. */
  async connectWithAddedRoots() {
    const agent = new Agent({ ...tlsOf(state.worker)(), ca: manager.certificate })
    return await once(get(state.url, { agent }), 'response').then(
      () => 'connected',
      (error) => error.message,
    )
  },
  async startTlsWithAddedRoots() {
    const { hostname, port } = new URL(state.url)
    const socket = createConnection(Number(port), hostname)
    await once(socket, 'connect')
    const secure = connect({ ...tlsOf(state.worker)(), ca: manager.certificate, socket })
    return await once(secure, 'secureConnect').then(
      () => 'connected',
      (error) => error.message,
    )
  },
  async connectWithAddedVersion(url) {
    const agent = new Agent({ ...tlsOf(manager)(), minVersion: 'TLSv1.3' })
    return await once(get(url, { agent }), 'response').then(
      () => 'connected',
      (error) => error.message,
    )
  },
  listObjects() {
    const { worker, handedOut } = state
    const identity = { privateKey: worker.tls().key, certificateChain: worker.certificate, trustBundle: ca.trustBundle }
    const pure = lw.clientContextOptions(identity)
    const options = { worker, pure, pool: new Agent().getName(pure), server: worker.serverOptions(), tls: worker.tls() }
    state.objects = Object.entries({ ...handedOut, served, options }).flatMap(([owner, objects]) =>
      Object.entries(objects).map(([name, value]) => [`${owner}: ${name}`, value]),
    )
    return { names: state.objects.map(([name]) => name), keys: [...keys] }
  },
  printObject: (index) => print(state.objects[index][1]),
}

for await (const line of createInterface({ input: process.stdin })) {
  const { step, argument } = JSON.parse(line)
  process.stdout.write(`${JSON.stringify((await STEPS[step](argument)) ?? null)}\n`)
}
