// The ways in which a host stops a server of `serveHttps`, while its nodes are connected or are just connecting.
import { once } from 'node:events'
import { ServerResponse } from 'node:http'
import type { Server } from 'node:https'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { type Duplex, duplexPair } from 'node:stream'
import { text } from 'node:stream/consumers'
import { connect as connectTls } from 'node:tls'
import { createHttpTerminator } from 'http-terminator'
import type { OpenIdentity } from 'leastwise/identity/node'
import { receiveSecrets } from 'leastwise/secrets/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { requires } from '../../support/probes.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'
import { listen } from '../machine/support.ts'
import { openServer, V1, watchWarnings } from './support.ts'

const ignore = (): void => undefined
const UPGRADE = 'GET /chat HTTP/1.1\r\nhost: server\r\nconnection: upgrade\r\nupgrade: chat\r\n\r\n'

const closeOf = async (server: Server): Promise<unknown> => await new Promise((resolve) => server.close(resolve))
const endOf = async (socket: Socket): Promise<unknown> => await new Promise((resolve) => socket.once('close', resolve))

/** Opens a connection that the server has accepted, and that has not begun its handshake. */
async function arrive(server: Server): Promise<Socket> {
  const address = server.address()!
  const socket = typeof address === 'string' ? connect(address) : connect(address.port, '127.0.0.1')
  onTestFinished(() => void socket.destroy())
  await Promise.all([once(server, 'connection'), once(socket, 'connect')])
  return socket.on('error', ignore)
}

function shakeHands(socket: Duplex, member: OpenIdentity): Socket {
  const { cert, key } = member.serverOptions()
  return connectTls({ socket, cert, key, rejectUnauthorized: false }).on('error', ignore)
}

/** A server whose route never ends its response, as a stream of events does. */
async function openStreamingServer(isUnix: boolean) {
  const { me } = await openServer()
  const onRequest = vi.fn((_request: unknown, response: ServerResponse) => response.write('data: hello\n\n'))
  const server = me.serveHttps({}, onRequest)
  if (isUnix) await once(server.listen(join(tempDir(), 's')), 'listening')
  else await listen(server)
  return { me, server, onRequest }
}

describe.for([
  ['TCP', false],
  ['a Unix socket', true],
] as const)('closeAllConnections on %s', requires('POSIX'), ([, isUnix]) => {
  it('cuts a member that is in its handshake, so that close ends', async () => {
    const { me, server, onRequest } = await openStreamingServer(isUnix)
    const socket = await arrive(server)
    const closed = closeOf(server)
    server.closeAllConnections()
    const member = shakeHands(socket, me).resume()
    member.write('GET /events HTTP/1.1\r\nhost: server\r\n\r\n')
    await Promise.race([closed, once(server, 'request')])
    expect(onRequest).not.toHaveBeenCalled()
  })

  it('cuts an open response, and leaves an upgraded connection to the host, as Node does', async () => {
    const { me, server } = await openStreamingServer(isUnix)
    server.on('upgrade', (_request, socket) => socket.on('error', ignore).pipe(socket))
    const [streaming, upgraded] = [shakeHands(await arrive(server), me), shakeHands(await arrive(server), me)]
    streaming.write('GET /events HTTP/1.1\r\nhost: server\r\n\r\n')
    upgraded.write(UPGRADE)
    await Promise.all([once(streaming, 'data'), once(server, 'upgrade')])
    const closed = closeOf(server)
    server.closeAllConnections()
    await endOf(streaming)
    upgraded.end('still open')
    expect(await text(upgraded)).toBe('still open')
    await closed
  })
})

it('closeAllConnections cuts an accepted stream that is in its handshake', async () => {
  const { server } = await openServer()
  const [, stream] = duplexPair()
  server.accept(stream)
  server.closeAllConnections()
  await vi.waitFor(() => expect(stream.destroyed).toBe(true), { timeout: 5000 })
})

describe.for([
  ['without addresses', {}],
  ['with addresses that TLS does not see', { remoteAddress: '192.0.2.7', remotePort: 4711 }],
] as const)('closeAllConnections on a stream that the host has emitted, %s', ([, addresses]) => {
  async function emitStream() {
    const { me, server } = await openServer()
    const [clientSide, serverSide] = duplexPair()
    onTestFinished(() => void serverSide.destroy())
    server.emit('connection', Object.assign(serverSide, addresses))
    return { me, server, clientSide, serverSide }
  }

  it('cuts it in its handshake', async () => {
    const { server, serverSide } = await emitStream()
    server.closeAllConnections()
    expect(serverSide.destroyed).toBe(true)
  })

  it('leaves it to the host after an upgrade', async () => {
    const { me, server, clientSide, serverSide } = await emitStream()
    server.on('upgrade', (_request, socket) => socket.on('error', ignore))
    shakeHands(clientSide, me).write(UPGRADE)
    await once(server, 'upgrade')
    server.closeAllConnections()
    expect(serverSide.destroyed).toBe(false)
  })
})

it.for([
  ['upgrade', UPGRADE],
  ['connect', 'CONNECT db:5432 HTTP/1.1\r\nhost: db\r\n\r\n'],
] as const)('a closing server answers 503 in place of the event %s, without a warning', async ([event, request]) => {
  const [{ me, server }, warnings, listener] = [await openServer(), watchWarnings(), vi.fn()]
  server.on(event, listener)
  const member = shakeHands(await arrive(server), me)
  // The request has begun, so the connection is not idle at the close.
  member.write(request.slice(0, 5))
  const [socket] = (await once(server, 'secureConnection')) as [Socket]
  await until('the first bytes', () => socket.bytesRead > 0)
  const closed = closeOf(server)
  member.write(request.slice(5))
  expect(await text(member)).toMatch(/^HTTP\/1.1 503 /)
  await closed
  expect([listener.mock.calls, warnings()]).toEqual([[], []])
})

it('http-terminator stops a server with idle workers and a WebSocket, long before its time limit', async () => {
  const { me, tokens, secrets, join: joinWorker } = await openServer()
  const server = me.serveHttps({ tokens, secrets })
  const terminator = createHttpTerminator({ server, gracefulTerminationTimeout: 100_000 })
  new WebSocketServer({ server }).on('connection', (socket) => socket.on('error', ignore).send('hello'))
  const url = await listen(server)
  // The host's listeners do not see a poll, so the test looks at the events themselves.
  const emit = vi.spyOn(server, 'emit')
  const openPolls = (): ServerResponse[] =>
    (emit.mock.calls as unknown[][])
      .map(([, , response]) => response)
      .filter((response): response is ServerResponse => response instanceof ServerResponse)
      .filter(({ req, writableEnded }) => req.url === `${V1}secrets` && req.complete && !writableEnded)
  const heartbeats = vi.spyOn(ServerResponse.prototype, 'writeProcessing')
  onTestFinished(() => heartbeats.mockRestore())

  const stop = new AbortController()
  const workers = [await joinWorker({ url }), await joinWorker({ url }), await joinWorker({ url })]
  const receivers = workers.map(
    async (identity) => await receiveSecrets({ identity, signal: stop.signal, run: ignore, onError: ignore }),
  )
  onTestFinished(async () => {
    stop.abort()
    await Promise.all(receivers)
  })
  const chat = new WebSocket(url.replace('https', 'wss'), workers[0]!.clientOptions()).on('error', ignore)
  await once(chat, 'message')
  const chatEnded = once(chat, 'close')
  const hasHadHeartbeat = (poll: ServerResponse): boolean => heartbeats.mock.contexts.includes(poll)
  const idlePolls = await until('a heartbeat for each worker', () => {
    const polls = openPolls().filter(hasHadHeartbeat)
    return polls.length === workers.length && polls
  })

  heartbeats.mockClear()
  await Promise.all([terminator.terminate(), chatEnded])
  // At its time limit, the library would have cut the polls without a response.
  expect(idlePolls.map(({ writableFinished }) => writableFinished)).toEqual([true, true, true])
  expect([heartbeats.mock.calls.length, server.listening]).toEqual([0, false])
}, 180_000)
