import { once } from 'node:events'
import { createSecureServer, type ServerHttp2Stream } from 'node:http2'
import { createServer as createHttpsServer, request } from 'node:https'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import * as grpc from '@grpc/grpc-js'
import {
  clientContextOptions,
  type HotTls,
  type HotTlsOptions,
  hotAgent,
  hotDispatcher,
  hotGrpcChannel,
  hotHttp2,
  hotTls,
} from 'leastwise/identity/node/parts'
import { Agent, request as undiciRequest } from 'undici'
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { type TestNode, testCluster } from '../../../../support/test-authority.ts'
import { listening } from '../../support/hot-tls-support.ts'
import { identityOf } from '../../support/tls-support.ts'

let node: TestNode
beforeAll(async () => {
  node = await (await testCluster()).issue({ role: 'manager' })
})

const hot = (options: HotTlsOptions = {}): HotTls => hotTls(identityOf(node), options)

async function open(server: Server): Promise<number> {
  const sockets = new Set<Socket>()
  server.on('connection', (socket) => {
    sockets.add(socket.on('error', () => undefined))
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  return (server.address() as AddressInfo).port
}

/** Starts a server that accepts every connection and sends nothing. */
const mute = async (): Promise<number> => await open(createServer((socket) => socket.resume()))

/** Starts a proxy that never answers the first connection, and forwards all later connections to `port`. */
async function firstMute(port: number): Promise<{ readonly port: number; readonly hangs: Promise<unknown> }> {
  let isFirst = true
  const server = createServer((client) => {
    if (isFirst) {
      isFirst = false
      client.resume()
      return
    }
    const further = connect(port, '127.0.0.1').on('error', () => undefined)
    client.pipe(further).pipe(client)
  })
  return { hangs: once(server, 'connection'), port: await open(server) }
}

const codeOf = (error: unknown): unknown => (error as { readonly code?: unknown }).code

describe('a server that accepts a connection and never finishes the handshake', () => {
  it('blocks a request of hotAgent only until the request or the agent times out, or the signal aborts', async () => {
    const port = await mute()
    const identity = hot()
    const heard = async (agent: ReturnType<typeof hotAgent>, more: { timeout?: number; signal?: AbortSignal } = {}) => {
      const sent = request({ host: '127.0.0.1', port, agent: agent.agent, ...more }).end()
      const what = await new Promise((resolve) => {
        sent.once('timeout', () => {
          resolve('timeout')
          sent.destroy()
        })
        sent.on('error', (error) => {
          resolve(codeOf(error))
        })
      })
      agent.close()
      return what
    }
    expect(await heard(hotAgent(identity), { timeout: 20 })).toBe('timeout')
    expect(await heard(hotAgent(identity, { timeout: 20 }))).toBe('timeout')
    expect(await heard(hotAgent(identity), { signal: AbortSignal.timeout(20) })).toBe('ABORT_ERR')
    await expect.poll(() => identity.connections().open, { timeout: 20_000 }).toBe(0)
  })

  it('causes ETIMEDOUT in dial and hotDispatcher after handshakeTimeoutMs', async () => {
    const port = await mute()
    const identity = hot({ handshakeTimeoutMs: 30 })
    const socket = identity.dial({ host: '127.0.0.1', port })
    expect(codeOf((await once(socket, 'error'))[0])).toBe('ETIMEDOUT')
    const { dispatcher, close } = hotDispatcher(identity, (connector) => new Agent({ connect: connector }))
    await expect(undiciRequest(`https://127.0.0.1:${port}/`, { dispatcher })).rejects.toThrowCode('ETIMEDOUT')
    await close()
    const patient = hot({ handshakeTimeoutMs: 2 ** 40 }).dial({ host: '127.0.0.1', port })
    await pause(30)
    expect(patient.destroyed).toBe(false)
    patient.destroy()
  })

  it('is disconnected by hotHttp2 as soon as no request waits for it', async () => {
    const identity = hot()
    const server = createSecureServer(identity.serverOptions())
    server.on('stream', (stream: ServerHttp2Stream) => {
      stream.respond()
      stream.end('hello')
    })
    identity.serve(server)
    const { port, hangs } = await firstMute(await listening(server))
    const client = hotHttp2(identity, `https://127.0.0.1:${port}`)
    const [one, two] = [client.session().request({}), client.session().request({})]
    await hangs
    one.close()
    expect(client.session().connecting).toBe(true)
    const aborted = once(two, 'close')
    two.destroy()
    await aborted
    const stream = client.session().request({ ':path': '/' }).setEncoding('utf8')
    expect(await once(stream, 'data')).toEqual(['hello'])
    client.close()
  })

  it('is abandoned by hotGrpcChannel, which reaches another server with a later call', async () => {
    // The limit also holds for the good handshake, which a busy machine needs time for.
    const identity = hot({ handshakeTimeoutMs: 1000 })
    // `serve` must not add a request handler to a server that handles streams, or each request is answered twice.
    const server = createSecureServer(identity.serverOptions())
    server.on('stream', (stream: ServerHttp2Stream) => {
      stream.resume().respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true })
      stream.on('wantTrailers', () => {
        stream.sendTrailers({ 'grpc-status': '0' })
      })
      stream.end(Buffer.alloc(5))
    })
    identity.serve(server)
    const target = `127.0.0.1:${(await firstMute(await listening(server))).port}`
    const channel = { 'grpc.initial_reconnect_backoff_ms': 100 }
    const client = new grpc.Client(target, grpc.credentials.createInsecure(), {
      channelOverride: hotGrpcChannel(identity, grpc, { target, channel }),
    })
    const same = (bytes: Buffer): Buffer => bytes
    const ask = async (): Promise<unknown> =>
      await new Promise((resolve) => {
        client.makeUnaryRequest('/a/b', same, same, Buffer.alloc(0), { deadline: Date.now() + 200 }, (error) => {
          resolve(error?.code ?? 'answered')
        })
      })
    await expect.poll(ask, { timeout: 60_000 }).toBe('answered')
    client.close()
  })
})

it('hotAgent opens no more connections than maxSockets', async () => {
  const identity = hot()
  let connections = 0
  const server = createHttpsServer(identity.serverOptions(['http/1.1']), (_, response) => response.end('hello'))
  server.on('connection', () => {
    connections += 1
  })
  identity.serve(server)
  const port = await listening(server)
  const { agent, close } = hotAgent(identity, { maxSockets: 2 })
  const answers = Array.from({ length: 20 }, async () => {
    const [answer] = (await once(request({ host: '127.0.0.1', port, agent }).end(), 'response')) as [
      NodeJS.ReadableStream,
    ]
    // oxlint-disable-next-line typescript/no-unsafe-class-instance-assignment -- Node's types hide that it is an emitter
    await once(answer.resume(), 'end')
  })
  await Promise.all(answers)
  expect(connections).toBe(2)
  close()
})

it('a client tries each address of a host name for two seconds, which is enough for a distant manager', () => {
  expect(clientContextOptions(identityOf(node))).toHaveProperty('autoSelectFamilyAttemptTimeout', 2000)
})
