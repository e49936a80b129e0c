import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { createSecureServer } from 'node:http2'
import { Agent, type AgentOptions, createServer, get, type RequestOptions, type ServerOptions } from 'node:https'
import { text } from 'node:stream/consumers'
import { type ConnectionOptions, connect, TLSSocket } from 'node:tls'
import { format } from 'node:util'
import type { Admission, Node, Refusal } from 'leastwise'
import { hotTls } from 'leastwise/identity/node/parts'
import { createTestbed } from 'leastwise/testing'
import * as undici from 'undici'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import type { DispatcherOptions } from '../../../blocks/mtls/src/tls/clients/undici-agents.ts'
import { listening } from '../../../test/blocks/mtls/support/hot-tls-support.ts'
import { identityOf } from '../../../test/blocks/mtls/support/tls-support.ts'
import { testCluster } from '../../../test/support/test-authority.ts'

const testbed = createTestbed()
let [api, web] = [] as unknown as [Node, Node]
let trust: { readonly ca: string; readonly servername: string }
const callee = { zone: 'api' }
const host = '127.0.0.1'

beforeAll(async () => {
  const manager = await testbed.openManager({ directory: 'manager', listen: '127.0.0.1:0' })
  const joinAs = async (zone: string): Promise<Node> => {
    const { token } = await manager.tokens.create({ role: 'worker', zone })
    return await testbed.openNode({ directory: zone, managers: [manager.address], token })
  }
  ;[api, web] = await Promise.all([joinAs('api'), joinAs('web')])
  trust = { ca: manager.trustBundle, servername: 'swarm-worker' }
})
afterAll(testbed.close)

/** A service that answers with how it was reached. It never answers the path `/never`. */
async function serve(options: ServerOptions = {}, admission: Admission = { admit: () => true }) {
  const sockets: TLSSocket[] = []
  const server = createServer({ ...api.tls.serverOptions(), ...options }, (request, response: ServerResponse) => {
    const { socket } = request
    if (request.url !== '/never' && socket instanceof TLSSocket)
      response.end(`${socket.getProtocol()} ${socket.getCipher().name} ${socket.remoteAddress}`)
  })
  server.on('secureConnection', (socket) => sockets.push(socket))
  api.tls.serve(server, admission)
  return { server, sockets, port: await listening(server) }
}

const failureOf = (error: unknown): string => (error as NodeJS.ErrnoException).code ?? (error as Error).message

async function ask(options: RequestOptions): Promise<string> {
  const request = get({ host, ...options })
  if (options.timeout !== undefined) request.on('timeout', () => request.destroy())
  return await once(request, 'response').then(async ([response]) => await text(response as IncomingMessage), failureOf)
}

it("a log of a service's server does not show the node's key", async () => {
  const { server } = await serve()
  const log = format('%o', server)
  expect(log).toContain('BEGIN CERTIFICATE')
  expect(log).not.toContain('PRIVATE KEY')
})

const CHACHA = 'ECDHE-ECDSA-CHACHA20-POLY1305'
const OLD = { maxVersion: 'TLSv1.2' } as const

describe('tls.agent compared with https.Agent', () => {
  /** Runs a scenario twice: with a stock agent that has the options of the global agent, and with `tls.agent`. */
  async function sideBySide<Seen>(scene: (agent: Agent) => Promise<Seen>, options: AgentOptions = {}): Promise<Seen> {
    const agents = [new Agent({ keepAlive: true, timeout: 5000, ...options, ...trust }), web.tls.agent(callee, options)]
    const seen: Seen[] = []
    for (const agent of agents) {
      seen.push(await scene(agent))
      agent.destroy()
    }
    expect(seen[1]).toEqual(seen[0])
    return seen[1]!
  }

  it.each([
    [1000, []],
    [3000, [2000]],
    [60_000, [5000]],
  ])('handles a Keep-Alive timeout hint of %i ms like https.Agent', async (keepAliveTimeout, idleTimes) => {
    const { port } = await serve({ keepAliveTimeout })
    const idle = async (agent: Agent) => {
      await ask({ port, agent })
      return Object.values(agent.freeSockets).flatMap((sockets = []) => sockets.map(({ timeout }) => timeout))
    }
    expect(await sideBySide(idle)).toEqual(idleTimes)
    expect(await idle(web.tls.agent(callee))).toEqual(idleTimes)
  })

  it('a request has no time limit by default, on a new connection and on a reused one', async () => {
    const { port } = await serve()
    const agent = web.tls.agent(callee, {})
    for (const isReused of [false, true]) {
      const request = get({ host, port, agent })
      const [response] = (await once(request, 'response')) as [IncomingMessage]
      expect([request.reusedSocket, request.socket?.timeout ?? 0]).toEqual([isReused, 0])
      await text(response)
    }
    agent.destroy()
  })

  it('tls.agent can be the callback of map', () => {
    expect([callee, callee].map(web.tls.agent)).toEqual([web.tls.agent(callee), web.tls.agent(callee)])
  })

  it.each<[string, RequestOptions, string]>([
    ['version and cipher', { ...OLD, ciphers: CHACHA }, `TLSv1.2 ${CHACHA}`],
    ['local address', { localAddress: '127.0.0.2' }, '127.0.0.2'],
    ['check of the server', { checkServerIdentity: () => new Error('not pinned') }, 'not pinned'],
    [
      'lookup',
      {
        host: 'api.invalid',
        family: 4,
        lookup: (_name, _options, found) => {
          found(null, host, 4)
        },
      },
      host,
    ],
    ['timeout', { path: '/never', timeout: 300 }, 'ECONNRESET'],
  ])('applies the per-request option for the %s in the same way as https.Agent', async (_, options, seen) => {
    const { port } = await serve()
    expect(await sideBySide(async (agent) => await ask({ ...options, port, agent }))).toContain(seen)
  })

  it('applies maxSockets and minVersion like https.Agent', async () => {
    const connections = async (agent: Agent): Promise<number> => {
      const { port, sockets } = await serve()
      await Promise.all([1, 2, 3, 4, 5].map(async () => await ask({ port, agent })))
      return sockets.length
    }
    expect(await sideBySide(connections, { maxSockets: 2 })).toBe(2)
    const { port } = await serve(OLD)
    expect(await sideBySide(async (agent) => await ask({ port, agent }), { minVersion: 'TLSv1.3' })).toBe('EPROTO')
  })

  it("no option can replace the node's identity or skip the verification of the server", async () => {
    const { port } = await serve()
    const careless = { rejectUnauthorized: false, checkServerIdentity: () => undefined }
    expect(await ask({ ...careless, port, agent: web.tls.agent({ zone: 'billing' }) })).toBe('PEER_WRONG_ZONE')
    expect(() => web.tls.agent(callee, { ca: '' } as never)).toThrow(/ca comes from the identity/)
    expect(() => web.tls.dispatcher(undici, callee, { connect: careless })).toThrow(/rejectUnauthorized comes from/)
  })
})

describe.each<[string, (options?: DispatcherOptions) => undici.Agent]>([
  [
    'an Agent of undici',
    (options = {}) =>
      new undici.Agent({ ...options, connect: { ...options.connect, ...trust } } as undici.Agent.Options),
  ],
  ['tls.dispatcher', (options) => web.tls.dispatcher(undici, callee, options)],
])('%s', (_, open) => {
  const request = async (dispatcher: undici.Dispatcher, port: number, path = '/'): Promise<string> =>
    await dispatcher
      .request({ origin: `https://${host}:${port}`, path, method: 'GET' })
      .then(async ({ body }) => await body.text(), failureOf)

  it('has the methods, events and statistics of an undici Dispatcher', async () => {
    const { port } = await serve()
    const dispatcher = open()
    expect(dispatcher).toBeInstanceOf(undici.Agent)
    for (const name of ['compose', 'connect', 'pipeline', 'request', 'stream', 'upgrade'] as const)
      expect(dispatcher[name]).toBeTypeOf('function')
    const connected = once(dispatcher, 'connect')
    expect(await request(dispatcher.compose(undici.interceptors.retry()), port)).toContain('TLSv1.3')
    expect(String((await connected)[0])).toBe(`https://${host}:${port}/`)
    expect(Object.keys(dispatcher.stats)).toContain(`https://${host}:${port}`)
  })

  it('a closed or destroyed dispatcher refuses requests, and a new dispatcher works', async () => {
    const { port } = await serve()
    const closed = open()
    const last = request(closed, port)
    await new Promise<void>((resolve) => {
      closed.close(resolve)
    })
    expect([await last, closed.closed]).toEqual([expect.stringContaining('TLS'), true])
    expect(await request(closed, port)).toBe('UND_ERR_DESTROYED')
    const destroyed = open()
    const waiting = request(destroyed, port, '/never')
    await destroyed.destroy(new Error('given up'))
    expect([await waiting, destroyed.destroyed]).toEqual(['given up', true])
    expect(await request(open(), port)).toContain('TLS')
  })

  it('accepts the options of an undici Agent', async () => {
    const { port, sockets } = await serve()
    const dispatcher = open({ connections: 1, localAddress: '127.0.0.2', connect: { ...OLD, ciphers: CHACHA } })
    const answers = await Promise.all([request(dispatcher, port), request(dispatcher, port)])
    expect(new Set(answers)).toEqual(new Set([`TLSv1.2 ${CHACHA} 127.0.0.2`]))
    expect(sockets).toHaveLength(1)
    const server = createSecureServer(api.tls.serverOptions(['h2']), (asked, response) =>
      response.end(asked.httpVersion),
    )
    api.tls.serve(server, { admit: () => true })
    const h2 = open({ allowH2: true })
    onTestFinished(async () => {
      await h2.destroy()
    })
    expect(await request(h2, await listening(server))).toBe('2.0')
  })
})

describe('the TLS options of a server passed to tls.serve', () => {
  async function shake(port: number, options: ConnectionOptions): Promise<string> {
    const socket = connect({ host, port, rejectUnauthorized: false, ...options })
    const said = (): string => `${socket.getProtocol()} ${socket.getCipher().name} ${String(socket.alpnProtocol)}`
    return await once(socket, 'secureConnect')
      .then(said, () => 'refused')
      .finally(() => socket.destroy())
  }

  it.each<[string, ServerOptions, ConnectionOptions, string]>([
    ['minVersion', { minVersion: 'TLSv1.3' }, OLD, 'refused'],
    ['maxVersion', OLD, {}, 'TLSv1.2'],
    ['ciphers', { ciphers: CHACHA }, OLD, CHACHA],
    ['ecdhCurve', { ecdhCurve: 'secp384r1' }, { ecdhCurve: 'X25519' }, 'refused'],
    ['sigalgs', { sigalgs: 'ed25519' }, {}, 'refused'],
    ['honorCipherOrder', { honorCipherOrder: false }, { ...OLD, ciphers: `${CHACHA}:HIGH` }, CHACHA],
    ['ALPNProtocols', { ALPNProtocols: ['own'] }, { ALPNProtocols: ['http/1.1', 'own'] }, 'own'],
  ])(
    'the option %s works as in a plain Node.js server, even after a certificate renewal',
    async (_, settings, client, seen) => {
      const cluster = await testCluster()
      const hot = hotTls(identityOf(await cluster.issue()))
      const { key, cert } = hot.serverOptions()
      const stock = await shake(await listening(createServer({ key, cert, ...settings })), client)
      expect(stock).toContain(seen)
      const pick = (said: string): string => (said.includes(seen) ? seen : said)
      expect(pick(await shake((await serve(settings)).port, client))).toBe(seen)
      const renewed = createServer({ ...hot.serverOptions(['http/1.1']), ...settings })
      hot.serve(renewed)
      hot.update(identityOf(await cluster.issue()))
      expect(pick(await shake(await listening(renewed), client))).toBe(seen)
    },
  )

  it('a server keeps its TLS options after the server is closed and passed to tls.serve again', async () => {
    const { server } = await serve({ minVersion: 'TLSv1.3' })
    await once(server.close(), 'close')
    api.tls.serve(server, { admit: () => true })
    const port = await listening(server)
    expect([await shake(port, OLD), await shake(port, {})]).toEqual(['refused', expect.stringContaining('TLSv1.3')])
  })
})

const throwing = (value: unknown) => (): never => {
  throw value
}

const UNTRUSTED = { code: 'PEER_UNTRUSTED' }

describe.each<[string, () => unknown, object]>([
  ['throws undefined', throwing(undefined), UNTRUSTED],
  ['throws null', throwing(null), UNTRUSTED],
  ['throws a string', throwing(''), UNTRUSTED],
  ['returns a rejected promise', async () => await Promise.reject(new Error('no')), { name: 'TypeError' }],
])('an admit callback that %s', (_, admit, refusal) => {
  it('the service refuses the client, and reports PEER_NOT_ADMITTED', async () => {
    const refusals: Refusal[] = []
    const { port } = await serve({}, { admit: admit as never, onRefused: (refusal) => refusals.push(refusal) })
    expect(await ask({ port, agent: web.tls.agent(callee) })).toBe('PEER_HUNG_UP')
    expect(refusals).toMatchObject([{ code: 'PEER_NOT_ADMITTED', peer: { nodeId: web.id } }])
  })

  it('a server or client that uses hotTls refuses the peer, even if the peer is a manager', async () => {
    const identity = identityOf(await (await testCluster()).issue({ role: 'manager' }))
    const [open, strict] = [hotTls(identity), hotTls(identity, { admit })]
    const portOf = async (hot: typeof open): Promise<number> => {
      const server = createServer(hot.serverOptions(['http/1.1']), (_request, response) => response.end('heard'))
      hot.serve(server)
      return await listening(server)
    }
    expect(await ask({ port: await portOf(strict), rejectUnauthorized: false, agent: false })).toMatch(/^E[A-Z]+$/)
    for (const client of [strict, hotTls(identity, { managers: { authorize: admit } })]) {
      const socket = client.dial({ host, port: await portOf(open), protocols: ['http/1.1'] })
      await expect(once(socket, 'secureConnect')).rejects.toMatchObject(refusal)
    }
  })
})
