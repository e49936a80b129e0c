// A host program for Node, Bun and Deno. Each line of its input names a step, and it prints the result as a line.
import { once } from 'node:events'
import { createServer } from 'node:http'
import https from 'node:https'
import net from 'node:net'
import { createInterface } from 'node:readline'
import { Duplex } from 'node:stream'
import { text } from 'node:stream/consumers'
import { openManager, openNode, restoreManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets, receiveSecrets } from 'leastwise/secrets/node'
import { openJoinTokens } from 'leastwise/tokens/node'
import * as undici from 'undici'

const opened = new Map()
const events = new Map()
const warnings = []
process.on('warning', ({ code }) => warnings.push(code))

function recordEvents(name) {
  events.set(name, [])
  return (event) => void events.get(name).push(event)
}

/** Hides a socket, as a WebSocket library does. */
function plainStream(socket) {
  const stream = new Duplex({
    read: () => socket.resume(),
    write: (bytes, _, done) => socket.write(bytes, done),
    final: (done) => socket.end(done),
    destroy: (error, done) => done(error, socket.destroy()),
  })
  socket.on('data', (bytes) => stream.push(bytes) || socket.pause()).on('end', () => stream.push(null))
  socket.on('error', (error) => stream.destroy(error))
  return stream
}

async function listen(server, port = 0) {
  await once(server.listen(port, '127.0.0.1'), 'listening')
  return server.address().port
}

const steps = {
  /** Opens a manager on all ways. Its server answers with the id of the caller. */
  async openManager(name, options) {
    const server = createServer(async (request, response) => {
      const peer = await manager.http.peerOf(request)
      response.writeHead(peer === null ? 401 : 200).end(peer === null ? '' : `${peer.nodeId} ${await text(request)}`)
    })
    const url = `http://127.0.0.1:${await listen(server)}/leastwise`
    const ports = { listen: '127.0.0.1:0', operatorListen: '127.0.0.1:0' }
    const manager = await openManager({ directory: name, url, ...ports, onEvent: recordEvents(name), ...options })
    manager.http.attach(server)
    opened.set(name, manager)
    const streamTo = await listen(net.createServer((socket) => manager.accept(socket)))
    const { operatorAddress } = events.get(name).find(({ event }) => event === 'ready')
    return { url, address: manager.address, operatorAddress, streamTo }
  },

  /** With `streamTo`, the agent uses the option `connect`. */
  async openAgent(name, { streamTo, ...options }) {
    const way = streamTo === undefined ? {} : { connect: () => net.connect(streamTo, '127.0.0.1') }
    opened.set(name, await openAgent({ directory: name, onEvent: recordEvents(name), ...way, ...options }))
    return opened.get(name).id
  },

  async openNode(name, options) {
    opened.set(name, await openNode({ directory: name, ...options }))
    return opened.get(name).id
  },

  /** Opens an identity of the blocks, and returns the port of its server. */
  async openIdentity(name) {
    const ca = await openCa({ directory: `${name}-ca` })
    opened.set(name, await openIdentity({ directory: name, ca }))
    return await listen(https.createServer(opened.get(name).serverOptions()))
  },

  /** Opens a server of the blocks. With `takesStreams`, it passes each connection to `accept`. Returns its port. */
  async openServer(name, { port = 0, takesStreams, lifetimeMs, unlockKey }) {
    const shared = { directory: name, unlockKey }
    const ca = await openCa({ ...shared, lifetimeMs })
    const tokens = await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle })
    const secrets = await openSecrets({ ...shared, ca })
    const me = await openIdentity({ ...shared, ca })
    const server = me.serveHttps({ tokens, secrets }, async (request, response) => {
      response.end(await secrets.read(me.peerOf(request), 'word'))
    })
    const front = takesStreams ? net.createServer((socket) => server.accept(plainStream(socket))) : server
    async function close() {
      if (takesStreams) front.close()
      await new Promise((resolve) => server.close(resolve))
      for (const block of [me, secrets, tokens, ca]) await block.close()
    }
    opened.set(name, { ca, tokens, secrets, close })
    return await listen(front, port)
  },

  /** Opens a worker of the blocks. Each task runs the shell script, whose output becomes events. */
  async openWorker(name, { port, usesStreams, token, script }) {
    const way = usesStreams ? { connect: () => plainStream(net.connect(port, '127.0.0.1')) } : {}
    const [url, record, stop] = [`https://127.0.0.1:${port}`, recordEvents(name), new AbortController()]
    const identity = await openIdentity({ directory: name, url, token, ...way, onRenewalFailed() {} })
    async function run({ start }) {
      const { child } = await start('/bin/sh', ['-c', script], { stdio: ['ignore', 'pipe', 'ignore'] })
      createInterface({ input: child.stdout }).on('line', record)
    }
    const onError = (error, taskId) => taskId && record(error.message)
    const ended = receiveSecrets({ identity, run, onError, signal: stop.signal })
    async function close() {
      stop.abort()
      await ended
      await identity.close()
    }
    const read = async () => await text((await once(https.get(url, identity.clientOptions()), 'response'))[0])
    opened.set(name, { identity, ended, read, close })
    return identity.nodeId
  },

  /** Calls a method, or awaits a property. */
  async call(name, path, ...values) {
    const member = path.split('.').reduce((holder, key) => holder[key], opened.get(name))
    return await (typeof member === 'function' ? member(...values) : member)
  },

  restoreManager: async (directory, options) => await restoreManager({ directory, ...options }),

  events: (name) => events.get(name),

  async post(name, url, body) {
    const response = await opened.get(name).http.fetch(url, { method: 'POST', body })
    return `${response.status} ${await response.text()}`
  },

  async postBlob(name, url) {
    const body = new FormData()
    body.append('report', new Blob(['all is well']))
    return await steps.post(name, url, body)
  },

  /** Serves mutual TLS to workers, and answers with the id of the caller. */
  async serveTls(name) {
    const { tls } = opened.get(name)
    const server = https.createServer(tls.serverOptions(), (request, response) => {
      response.end(tls.peerOf(request)?.nodeId)
    })
    tls.serve(server, { admit: (peer) => peer?.role === 'worker' })
    return await listen(server)
  },

  async callTls(name, port, role) {
    const agent = opened.get(name).tls.agent({ role })
    const [response] = await once(https.get({ host: '127.0.0.1', port, agent }), 'response')
    return await text(response)
  },

  async fetchTls(name, port, role) {
    const dispatcher = opened.get(name).tls.dispatcher(undici, { role })
    return await (await undici.fetch(`https://127.0.0.1:${port}`, { dispatcher })).text()
  },

  warnings: () => warnings,
}

createInterface({ input: process.stdin })
  .on('line', async (line) => {
    const { id, step, values } = JSON.parse(line)
    try {
      console.log(JSON.stringify({ id, value: await steps[step](...values) }))
    } catch (error) {
      console.log(JSON.stringify({ id, error: { code: error.code, message: error.message } }))
    }
  })
  .on('close', () => process.exit())
