// A host program for Node, Bun and Deno. Each line of its input names a step, and it prints the result as a line.
import { once } from 'node:events'
import { createServer } from 'node:http'
import https from 'node:https'
import net from 'node:net'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { openManager, openNode, restoreManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { openCa, openIdentity } from 'leastwise/identity/node'
import * as undici from 'undici'

const opened = new Map()
const events = new Map()
const warnings = []
process.on('warning', ({ code }) => warnings.push(code))

function recordEvents(name) {
  events.set(name, [])
  return (event) => void events.get(name).push(event)
}

async function listen(server) {
  await once(server.listen(0, '127.0.0.1'), 'listening')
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
