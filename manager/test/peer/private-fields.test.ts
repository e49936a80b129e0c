import { once } from 'node:events'
import { createServer as createHttpServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { Agent, createServer as createHttpsServer, get } from 'node:https'
import { type AddressInfo, connect, type Server, type Socket } from 'node:net'
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { createServer, type SecureContextOptions, type TLSSocket } from 'node:tls'
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { secureContextOptions } from '../../../blocks/mtls/src/tls/options/tls-options.ts'
import { dial } from '../../../test/blocks/mtls/support/tls-support.ts'
import { testCluster } from '../../../test/support/test-authority.ts'
import {
  checkEachRequest,
  findAddedContext,
  hasStreamEnded,
  isUpgraded,
  markBodyUnread,
  serverOf,
  underlyingSocketOf,
} from '../../packages/peer/src/private-fields.ts'

const servername = 'swarm-manager'
let identity: SecureContextOptions
beforeAll(async () => {
  identity = secureContextOptions(await (await testCluster()).issue({ role: 'manager' }))
})

async function portOf(server: Server): Promise<number> {
  const sockets = new Set<Socket>()
  server.on('connection', (socket) => sockets.add(socket.on('error', () => undefined)))
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return (server.address() as AddressInfo).port
}

/** Sends the text of an HTTP/1 request, and returns the arguments of the server's event. */
async function receive(event: 'request' | 'upgrade', sent: string): Promise<[IncomingMessage, ServerResponse]> {
  const server = createHttpServer()
  connect(await portOf(server), '127.0.0.1')
    .on('error', () => undefined)
    .resume()
    .write(sent)
  return (await once(server, event)) as [IncomingMessage, ServerResponse]
}

describe('the private fields of a request', () => {
  it('_readableState.ended shows the last byte before the event end', () => {
    const stream = new Readable({ read: () => undefined })
    stream.push('body')
    expect(hasStreamEnded(stream)).toBe(false)
    stream.push(null)
    expect([hasStreamEnded(stream), stream.readableEnded]).toEqual([true, false])
  })

  it.each([true, false])('_consuming decides whether the server discards a body (reset: %s)', async (isReset) => {
    const [request, response] = await receive('request', 'POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\npart')
    request.read(0)
    if (isReset) markBodyUnread(request)
    await once(response.end(), 'close')
    expect(request.readableFlowing === true).toBe(isReset)
  })

  it('upgrade is true only for an upgraded request', async () => {
    const head = 'GET / HTTP/1.1\r\nHost: a\r\n'
    const [upgraded] = await receive('upgrade', `${head}Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n`)
    const [plain] = await receive('request', `${head}\r\n`)
    expect([isUpgraded(upgraded), isUpgraded(plain)]).toEqual([true, false])
  })
})

describe('the private fields of TLS', () => {
  it('_parent of a TLS socket is the TCP socket that the server has accepted', async () => {
    const server = createServer(identity)
    const events = Promise.all([once(server, 'connection'), once(server, 'secureConnection')])
    await dial(await portOf(server), { ...identity, servername })
    const [[plain], [secure]] = (await events) as [[Socket], [TLSSocket]]
    expect(underlyingSocketOf(secure)).toBe(plain)
  })

  it('server of the socket in an SNICallback is the accepting server', async () => {
    let found: unknown = null
    const server = createServer({
      ...identity,
      SNICallback(this: TLSSocket, _name, done) {
        found = serverOf(this)
        done(null)
      },
    })
    await dial(await portOf(server), { ...identity, servername })
    expect(found).toBe(server)
  })

  it('_contexts of a server has the contexts of addContext by their names', () => {
    const server = createServer()
    server.addContext('*.app.example', identity)
    expect(findAddedContext(server, 'www.app.example')).toBeDefined()
    expect(findAddedContext(server, 'www.other.example')).toBeUndefined()
  })
})

describe('the undocumented methods of an agent', () => {
  it('addRequest sees a request on a reused connection, and onSocket fails that request', async () => {
    const port = await portOf(createHttpsServer(identity, (_request, response) => response.end('answer')))
    const agent = new Agent({ ...identity, servername, keepAlive: true })
    onTestFinished(() => {
      agent.destroy()
    })
    let refusal: Error | null = null
    checkEachRequest(agent, () => refusal)
    const call = async (): Promise<string> => {
      const [response] = (await once(get({ host: '127.0.0.1', port, agent }), 'response')) as [IncomingMessage]
      return await text(response)
    }
    expect(await call()).toBe('answer')
    refusal = new Error('refused')
    await expect(call()).rejects.toBe(refusal)
  })
})
