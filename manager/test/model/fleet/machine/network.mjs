// Replaces TCP by packets that the simulation carries. TLS, HTTP and HTTP/2 run unchanged on top.
import http from 'node:http'
import { syncBuiltinESMExports } from 'node:module'
import net from 'node:net'
import { Duplex } from 'node:stream'
import tls from 'node:tls'
import { report } from './outbox.mjs'

const { MACHINE_ADDRESS: address, MACHINE_SEED: boot } = process.env
const servers = new Map()
const sockets = new Map()
let dialed = 0

class SimulatedSocket extends Duplex {
  remoteFamily = 'IPv4'
  localAddress = address
  #idle

  constructor(id, facts) {
    super({ allowHalfOpen: false })
    Object.assign(this, facts, { id })
    sockets.set(id, this)
  }

  send(type, more) {
    this.#idle?.refresh()
    report('packet', { packet: { connection: this.id, type, ...more } })
  }

  receive({ type, bytes }) {
    this.#idle?.refresh()
    if (type === 'accepted') {
      this.connecting = false
      this.emit('connect')
    } else if (type === 'data') this.push(Buffer.from(bytes))
    else if (type === 'end') this.#endInput()
    else {
      const code = this.connecting ? 'ECONNREFUSED' : 'ECONNRESET'
      this.destroy(Object.assign(new Error(code), { code }))
    }
  }

  #endInput() {
    this.push(null)
    // A real socket notices the end without a reader.
    this.read(0)
  }

  _read() {}

  _write(bytes, _encoding, done) {
    if (bytes.length > 0) this.send('data', { bytes: Buffer.from(bytes) })
    done()
  }

  _final(done) {
    this.send('end')
    done()
  }

  _destroy(error, done) {
    if (!this.writableFinished) this.send('end')
    clearTimeout(this.#idle)
    this.#idle = undefined
    sockets.delete(this.id)
    done(error)
  }

  setTimeout(ms, listener) {
    clearTimeout(this.#idle)
    this.#idle = ms > 0 ? setTimeout(() => this.emit('timeout'), ms) : undefined
    return listener === undefined ? this : this.once('timeout', listener)
  }

  destroySoon = () => this.end(() => this.destroy())
  resetAndDestroy = () => this.destroy()
  setNoDelay = () => this
  setKeepAlive = () => this
  ref = () => this
  unref = () => this
}

function dial({ host, port }) {
  dialed += 1
  const socket = new SimulatedSocket(`${boot}/${dialed}`, { remoteAddress: host, remotePort: port, connecting: true })
  socket.send('connect', { host, port: Number(port) })
  return socket
}

function accept({ connection, port }, remoteAddress) {
  const server = servers.get(port)
  report('packet', { packet: { connection, type: server === undefined ? 'reset' : 'accepted' } })
  if (server === undefined) return
  const remotePort = 10_000 + Number(connection.split('/')[1])
  const socket = new SimulatedSocket(connection, { remoteAddress, remotePort, localPort: port, server })
  server._connections += 1
  socket.once('close', () => {
    server._connections -= 1
    server._emitCloseIfDrained()
  })
  server.emit('connection', socket)
}

export function receivePacket(packet, from) {
  const socket = sockets.get(packet.connection)
  if (packet.type === 'connect') accept(packet, from)
  else if (socket !== undefined) socket.receive(packet)
  else if (packet.type === 'data') report('packet', { packet: { connection: packet.connection, type: 'reset' } })
}

const real = { connect: net.connect, listen: net.Server.prototype.listen, connectTls: tls.connect }

net.connect = (...given) => {
  const [options, listener] = net._normalizeArgs(given)
  if (options.path) return real.connect(...given)
  return listener === null ? dial(options) : dial(options).once('connect', listener)
}
net.createConnection = net.connect
http.Agent.prototype.createConnection = net.connect

tls.connect = (...given) => {
  const [first, listener] = net._normalizeArgs(given)
  const options = Object.assign({}, first, ...given.filter((each) => typeof each === 'object'))
  return real.connectTls({ ...options, socket: options.socket ?? dial(options) }, listener ?? undefined)
}

net.Server.prototype.listen = function (...given) {
  const [{ path, port }, listener] = net._normalizeArgs(given)
  // A lock is a real socket. It must not keep the event loop alive, or the step would never end.
  if (path) return real.listen.apply(this, given).unref()
  servers.set(port, this)
  const getsockname = (out) => void Object.assign(out, { address, port, family: 'IPv4' })
  this._handle = { getsockname, close: () => servers.delete(port), ref() {}, unref() {} }
  if (listener !== null) this.once('listening', listener)
  process.nextTick(() => this.emit('listening'))
  return this
}

// A TLS socket asks the simulated socket below it for its addresses and its idle time.
const below = (socket) => [socket._handle?._parentWrap?.stream].find((each) => each instanceof SimulatedSocket)
Object.assign(net.Socket.prototype, {
  _getpeername() {
    return { address: below(this)?.remoteAddress, port: below(this)?.remotePort, family: 'IPv4' }
  },
  _getsockname() {
    return { address: below(this)?.localAddress, port: below(this)?.localPort, family: 'IPv4' }
  },
  setTimeout(ms, listener) {
    below(this)
      ?.removeAllListeners('timeout')
      .setTimeout(ms, () => this.emit('timeout'))
    return listener === undefined ? this : this.once('timeout', listener)
  },
})
syncBuiltinESMExports()
