import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type RequestListener, request, type ServerResponse } from 'node:http'
import { connect as connectHttp2, createServer as createHttp2Server } from 'node:http2'
import { createServer as createTcpServer, type Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { buffer, text } from 'node:stream/consumers'
import { createServer as createTlsServer } from 'node:tls'
import { inspect } from 'node:util'
import { dangerouslyExposeManagerToTheInternet } from '@leastwise/mtls/listen-address.ts'
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { listenForTest, setProxyVariables, startForwardProxy } from '../../../../../test/support/forward-proxy.ts'
import { until } from '../../../../../test/support/until.ts'
import { openTunnel } from '../../../../packages/swarm/src/node/tunnel/open-tunnel.ts'
import { forwardProxyFor } from '../../../../packages/swarm/src/node/tunnel/proxy-agent.ts'
import { createTunnelServer } from '../../../../packages/swarm/src/node/tunnel/tunnel-server.ts'

const SUBPROTOCOL = 'leastwise.nodes.v1'

beforeEach(() => {
  setProxyVariables()
})

const describeRequest: RequestListener = (asked, response) => {
  void text(asked).then((body) => response.end(`application ${asked.url} ${body}`))
}

/** An application with a tunnel server whose tunnels reach the test without TLS. */
async function startApplication(path = '/cluster', options: object = {}) {
  const server = createServer(describeRequest)
  const origin = `http://${await listenForTest(server)}`
  const url = origin + path
  const tunnels = await createTunnelServer({ url, ...options })
  const inner = createTlsServer().removeAllListeners('connection')
  tunnels.serve('nodes', inner)
  tunnels.attach(server)
  onTestFinished(async () => {
    await tunnels.close({ graceMs: 0 })
  })
  const accepted = async (): Promise<Duplex> => ((await once(inner, 'connection')) as [Duplex])[0]
  const pair = async (): Promise<readonly [Duplex, Duplex]> => {
    const near = openTunnel(url, 'nodes')
    onTestFinished(() => void near.destroy())
    return [near, await accepted()]
  }
  return { server, origin, url, tunnels, accepted, pair }
}

async function failureAt(url: string): Promise<Error & { readonly code: string }> {
  const [error] = (await once(openTunnel(url, 'nodes'), 'error')) as [Error & { readonly code: string }]
  return error
}

const closed = async (stream: Duplex | WebSocket): Promise<unknown> =>
  await new Promise((resolve) => {
    stream.once('close', resolve)
  })

describe('a WebSocket tunnel', () => {
  it('delivers a write that spans several WebSocket messages, and then the end of the stream', async () => {
    const [near, far] = await (await startApplication()).pair()
    const bytes = randomBytes(300_000)
    near.end(bytes)
    expect((await buffer(far)).equals(bytes)).toBe(true)
  })

  it('applies backpressure to the writer while the reader is not reading', async () => {
    const [near, far] = await (await startApplication()).pair()
    const [chunk, count] = [Buffer.alloc(65_536), 512]
    for (let at = 0; at < count; at += 1) far.write(chunk)
    let before = -1
    await until('the writes stall', () => before === (before = far.writableLength) && near.readableLength > 0)
    expect(far.writableLength).toBeGreaterThan(0)
    expect(near.readableLength).toBeLessThan(8 * chunk.length)
    far.end()
    expect((await buffer(near)).length).toBe(count * chunk.length)
  })

  it.each([
    ['a message over 64 KiB', Buffer.alloc(65_537)],
    ['a text message', 'text'],
  ])('closes when it receives %s, and negotiates no compression', async (_, message) => {
    const { url, accepted } = await startApplication()
    const client = new WebSocket(url, SUBPROTOCOL, { perMessageDeflate: true }).on('error', () => undefined)
    const [far] = await Promise.all([accepted(), once(client, 'open')])
    expect(client.extensions).toBe('')
    client.send(message)
    await closed(far)
    expect(far.readableLength).toBe(0)
  })

  it('sends pings while idle, and closes if the peer does not respond', async () => {
    const { url, accepted } = await startApplication()
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
    onTestFinished(() => void vi.useRealTimers())
    const client = new WebSocket(url, SUBPROTOCOL, { autoPong: false })
    const [far] = await Promise.all([accepted(), once(client, 'open')])
    for (let period = 0; period < 5; period += 1) {
      vi.advanceTimersByTime(20_000)
      await once(client, 'ping')
      client.ping()
      await once(client, 'pong')
    }
    vi.advanceTimersByTime(60_000)
    expect(far.destroyed).toBe(false)
    vi.advanceTimersByTime(20_000)
    expect(far.destroyed).toBe(true)
  })

  it("reports the TCP peer's address, and ignores forwarding headers", async () => {
    const { url, accepted } = await startApplication()
    const headers = { 'x-forwarded-for': '10.1.1.1', 'x-real-ip': '10.1.1.1', forwarded: 'for=10.1.1.1' }
    new WebSocket(url, SUBPROTOCOL, { headers }).on('error', () => undefined)
    expect(await accepted()).toMatchObject({ remoteAddress: '127.0.0.1' })
  })

  it('refuses a tunnel on a public address unless dangerouslyExposeManagerToTheInternet is set', async () => {
    const appearPublic = (socket: Socket) => Object.defineProperty(socket, 'localAddress', { value: '203.0.114.7' })
    const guarded = await startApplication()
    guarded.server.on('connection', appearPublic)
    expect((await failureAt(guarded.url)).message).toContain('allowPublicAddress: true')
    const exposed = await startApplication('/cluster', { [dangerouslyExposeManagerToTheInternet]: true })
    exposed.server.on('connection', appearPublic)
    expect((await exposed.pair())[1].destroyed).toBe(false)
  })
})

describe('an application that shares its HTTP server with the tunnel', () => {
  const ask = async (url: string, headers: Record<string, string> = {}, body = ''): Promise<string> => {
    const sent = request(url, { method: 'POST', headers, agent: false }).end(body)
    const [response] = (await once(sent, 'response')) as [IncomingMessage]
    return `${response.statusCode} ${await text(response)}`
  }

  it('requests for other paths reach the application, and a plain request for the tunnel path gets HTTP 426', async () => {
    const { origin, url } = await startApplication()
    expect(await ask(`${url}s`)).toBe('200 application /clusters ')
    expect(await ask(`${origin}/cluster/jobs`)).toBe('200 application /cluster/jobs ')
    expect(await ask(`${url}/?a=b`)).toMatch(/^426 .*Upgrade/)
  })

  it('an HTTP/2 request for the tunnel path gets HTTP 426, and does not crash the server', async () => {
    const server = createHttp2Server((_, response) => response.end())
    ;(await startApplication()).tunnels.attach(server)
    const session = connectHttp2(`http://${await listenForTest(server)}`).on('error', () => undefined)
    expect((await once(session.request({ ':path': '/cluster' }), 'response'))[0]).toMatchObject({ ':status': 426 })
    session.destroy()
  })

  it('the application still serves its home page if the tunnel URL has no path', async () => {
    const { origin, pair } = await startApplication('')
    expect(await ask(origin)).toBe('200 application / ')
    expect((await pair())[1].destroyed).toBe(false)
  })

  it('if the application has no upgrade listener, an h2c upgrade request reaches the application as an ordinary request', async () => {
    const { origin } = await startApplication()
    expect(await ask(`${origin}/a`, { connection: 'Upgrade', upgrade: 'h2c' }, 'body')).toBe('200 application /a body')
  })

  it.each([{}, { path: '/live' }])(
    "the application's own WebSocket server keeps working when that server has the options %j",
    async (options) => {
      const { server, origin, pair } = await startApplication()
      const own = new WebSocketServer({ server, ...options }).on('connection', (socket) => {
        socket.send('hello')
      })
      const [near, far] = await pair()
      near.end('through')
      expect(await text(far)).toBe('through')
      expect(own.clients.size).toBe(0)
      const client = new WebSocket(`${origin}/live`).on('error', () => undefined)
      expect(String((await once(client, 'message'))[0])).toBe('hello')
    },
  )

  it('closing the tunnel server ends open tunnels, and the application serves the tunnel path again', async () => {
    const { server, url, tunnels, pair } = await startApplication()
    const second = await createTunnelServer({ url })
    expect([tunnels.attach(server), second.attach(server)]).toEqual([true, false])
    const [near] = await pair()
    await Promise.all([tunnels.close({ graceMs: 0 }), once(near.resume(), 'end')])
    expect(server.listenerCount('upgrade')).toBe(0)
    expect(await ask(url)).toBe('200 application /cluster ')
    expect(second.attach(server)).toBe(true)
    expect(await failureAt(url)).toMatchObject({ code: 'MANAGER_UNREACHABLE' })
  })

  it("after the close, a tunnel gets 503 and never reaches the application's WebSocket server", async () => {
    const { server, url, tunnels } = await startApplication()
    const own = new WebSocketServer({ server }).on('connection', (socket) => socket.send('hello'))
    await tunnels.close({ graceMs: 0 })
    expect(await failureAt(url)).toMatchObject({
      code: 'MANAGER_UNREACHABLE',
      message: expect.stringContaining('503') as unknown,
    })
    expect(own.clients.size).toBe(0)
    const client = new WebSocket(url).on('error', () => undefined)
    expect(String((await once(client, 'message'))[0])).toBe('hello')

    const [next, inner] = [await createTunnelServer({ url }), createTlsServer().removeAllListeners('connection')]
    onTestFinished(async () => await next.close({ graceMs: 0 }))
    next.serve('nodes', inner)
    next.attach(server)
    const near = openTunnel(url, 'nodes').end('through')
    onTestFinished(() => void near.destroy())
    expect(await text(((await once(inner, 'connection')) as [Duplex])[0])).toBe('through')
  })
})

describe('errors when opening a tunnel', () => {
  it.each([
    [200, 'UPGRADE_REFUSED', 'manager.http.attach'],
    [302, 'UPGRADE_REFUSED', 'redirects are not followed'],
    [403, 'UPGRADE_REFUSED', 'login or firewall'],
    [404, 'UPGRADE_REFUSED', 'HTTP 404 Not Found'],
    [426, 'UPGRADE_MISSING', 'without its Upgrade header'],
    [429, 'MANAGER_UNREACHABLE', 'HTTP 429'],
    [502, 'MANAGER_UNREACHABLE', 'HTTP 502 Bad Gateway'],
  ])('the error explains HTTP %i, and does not quote the response', async (status, code, words) => {
    const answer = vi.fn((_: IncomingMessage, response: ServerResponse) =>
      response.writeHead(status, 'forged', { location: '/forged' }).end('forged'),
    )
    const error = await failureAt(`http://${await listenForTest(createServer(answer))}/cluster`)
    expect([error.code, answer.mock.calls.length]).toEqual([code, 1])
    expect(error.message).toContain(words)
    expect(error.message).not.toContain('forged')
  })

  it('if the URL belongs to an unrelated WebSocket server, the error explains that the server is not a manager', async () => {
    const server = createServer()
    const own = new WebSocketServer({ server })
    onTestFinished(() => {
      own.close()
    })
    expect((await failureAt(`http://${await listenForTest(server)}`)).message).toContain('is not that of a manager')
  })

  it('the error explains that a server does not speak HTTP', async () => {
    const host = await listenForTest(createTcpServer((socket) => socket.end('SSH-2.0-server\r\n')))
    for (const scheme of ['http', 'https'])
      expect((await failureAt(`${scheme}://${host}`)).message).toContain('speaks another protocol')
  })

  it.each(['https://user:password@127.0.0.1/a', 'https://127.0.0.1/a?b', 'ftp://127.0.0.1', 'https://'])(
    'openTunnel throws ADDRESS_MALFORMED for %s',
    (url) => {
      expect(() => openTunnel(url, 'nodes')).toThrowCode('ADDRESS_MALFORMED')
    },
  )
})

describe('a tunnel through a forward proxy', () => {
  it('sends a User-Agent to the proxy and to the server', async () => {
    const [{ pair, server }, { host, requests }] = await Promise.all([startApplication(), startForwardProxy()])
    setProxyVariables({ HTTP_PROXY: `http://${host}` })
    const heads: string[] = []
    server.on('connection', (socket) => socket.once('data', (head: Buffer) => heads.push(String(head))))
    await pair()
    expect([requests[0]?.headers['user-agent'], heads[0]]).toEqual([
      'leastwise',
      expect.stringContaining('user-agent: leastwise'),
    ])
  })

  it('uses the proxy with the credentials from the proxy URL, unless NO_PROXY lists the host', async () => {
    const [{ pair }, { host, requests }] = await Promise.all([startApplication(), startForwardProxy()])
    setProxyVariables({ HTTP_PROXY: `http://al:p%40ss@${host}` })
    const [near, far] = await pair()
    near.end('through')
    expect(await text(far)).toBe('through')
    expect(requests.map(({ headers }) => headers['proxy-authorization'])).toEqual([`Basic ${btoa('al:p@ss')}`])
    setProxyVariables({ HTTP_PROXY: `http://${host}`, NO_PROXY: 'other.test, 127.0.0.1' })
    await pair()
    expect(requests).toHaveLength(1)
  })

  it.each([
    ['corp.example', 'https://corp.example/a', true],
    ['other.example, Corp.Example', 'https://a.app.corp.example/a', true],
    ['.corp.example', 'https://app.corp.example/a', true],
    ['corp.example:8443', 'https://app.corp.example:8443/a', true],
    ['corp.example:443', 'https://app.corp.example/a', true],
    ['corp.example:8443', 'https://app.corp.example/a', false],
    ['corp.example', 'https://notcorp.example/a', false],
    ['app.corp.example', 'https://corp.example/a', false],
    ['0.0.0.1', 'https://127.0.0.1/a', false],
  ])('with NO_PROXY=%s, a tunnel to %s bypasses the proxy: %s', async (names, url, isDirect) => {
    setProxyVariables({ ALL_PROXY: 'http://127.0.0.1:9', NO_PROXY: names })
    expect((await forwardProxyFor(url, new AbortController().signal)) === null).toBe(isDirect)
  })

  it.each([
    [401, 'UPGRADE_REFUSED'],
    [407, 'UPGRADE_REFUSED'],
    [403, 'UPGRADE_REFUSED'],
    [503, 'MANAGER_UNREACHABLE'],
  ])('the error names the proxy and its HTTP status %i, but not the proxy password', async (status, code) => {
    const [{ origin }, { host }] = await Promise.all([startApplication(), startForwardProxy(status)])
    // A value without a scheme is a plain HTTP proxy, also for an HTTPS target.
    setProxyVariables({ HTTPS_PROXY: `al:hunter2@${host}` })
    const error = await failureAt(origin.replace('http', 'https'))
    expect(error.code).toBe(code)
    expect(error.message).toMatch(new RegExp(`^the proxy ${host} answered CONNECT .* HTTP ${status}`))
    expect(error.message.includes('user and password')).toBe(status === 401 || status === 407)
    expect(inspect(error)).not.toContain('hunter2')
  })

  it.each([
    'socks5://al:hunter2@HOST',
    'http://al:hunter2/@HOST',
    'http://al:hunter2%@HOST',
    'http://HOST/hunter2@HOST',
  ])('refuses the proxy URL %s, and the error does not contain the password', async (form) => {
    const [{ url }, { host, requests }] = await Promise.all([startApplication(), startForwardProxy()])
    setProxyVariables({ HTTP_PROXY: form.replaceAll('HOST', host) })
    const error = await failureAt(url)
    expect([error.code, requests]).toEqual(['UPGRADE_REFUSED', []])
    expect(inspect(error)).not.toContain('hunter2')
  })

  it('closing the tunnel before the proxy answers also closes the connection to the proxy', async () => {
    const { url } = await startApplication()
    const silent = createTcpServer()
    setProxyVariables({ HTTP_PROXY: `http://${await listenForTest(silent)}` })
    const tunnel = openTunnel(url, 'nodes')
    const [socket] = (await once(silent, 'connection')) as [Socket]
    tunnel.destroy()
    await closed(socket.resume())
    expect(socket.destroyed).toBe(true)
  })
})
