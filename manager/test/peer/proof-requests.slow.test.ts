import { once } from 'node:events'
import { createServer, type IncomingMessage, request } from 'node:http'
import { connect as connectHttp2, createServer as createHttp2Server } from 'node:http2'
import { connect, type Socket } from 'node:net'
import { addAbortSignal, type Duplex } from 'node:stream'
import { text } from 'node:stream/consumers'
import type { Manager, Node } from 'leastwise'
import { createTestbed } from 'leastwise/testing'
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { heldBytes } from '../../../test/support/garbage.ts'
import { listenForTest, ORIGIN, proveRequest, send, serveAnswers, verdictOf } from '../cluster/support/proof-support.ts'

const testbed = createTestbed()
let manager: Manager
let agent: Node
let names = 0

async function join(origin?: string | readonly string[]): Promise<Node> {
  const { token } = await manager.tokens.create({ role: 'worker', zone: 'agents' })
  const options = { directory: `node-${(names += 1)}`, managers: [manager.address], token }
  return await testbed.openNode({ ...options, ...(origin === undefined ? {} : { origin }) })
}
const prove = async (method: string, path: string, body?: string) =>
  await agent.http.headers({ method, url: ORIGIN + path, ...(body === undefined ? {} : { body }) })
const serveVerdicts = async (): Promise<number> =>
  await serveAnswers(async (request) => await verdictOf(manager, request))

beforeAll(async () => {
  manager = await testbed.openManager({ directory: 'manager', listen: '127.0.0.1:0', url: `${ORIGIN}/leastwise` })
  agent = await join()
})
afterEach(() => {
  vi.unstubAllEnvs()
})
afterAll(testbed.close)

describe('request proofs (DPoP)', () => {
  it('a proof identifies the sending node, and cannot be replayed in a second request', async () => {
    const again = await proveRequest(agent)
    const request = again()
    const peers = await Promise.all([manager.http.peerOf(request), manager.http.peerOf(request)])
    for (const peer of peers) expect(peer).toMatchObject({ nodeId: agent.id, role: 'worker', zone: 'agents' })
    expect(await verdictOf(manager, again())).toBe('PROOF_REPLAYED')
    const raced = await proveRequest(agent)
    const verdicts = await Promise.all([1, 2, 3].map(async () => await verdictOf(manager, raced())))
    expect(verdicts.filter((verdict) => verdict === agent.id)).toHaveLength(1)
  })

  it("rejects a proof if the request's method, path or query was changed, and still accepts the original request", async () => {
    const port = await serveVerdicts()
    const headers = await prove('get', '/jobs/a%2Fb?x=1&y=2')
    const changed = [
      '/admin?x=1&y=2',
      '/jobs/a%2Fb',
      '/jobs/a%2Fb?x=1&y=3',
      '/jobs/a%2Fb?x=1%26y=2',
      '/jobs/a/b?x=1&y=2',
    ]
    const routed = ['/admin/../jobs/a%2Fb?x=1&y=2', '/admin/%2e%2e/jobs/a%2Fb?x=1&y=2', '//jobs/a%2Fb?x=1&y=2']
    for (const path of [...changed, ...routed, `${ORIGIN}/jobs/a%2Fb?x=1&y=2`])
      expect(await send(port, { path, headers }), path).toBe('PROOF_MISMATCH')
    expect(await send(port, { path: '/jobs/a%2Fb?x=1&y=2', method: 'DELETE', headers })).toBe('PROOF_MISMATCH')
    expect(await send(port, { path: '/jobs/a%2Fb?x=1&y=2', headers })).toBe(agent.id)
  })

  it('accepts a proof if a client or proxy changes the percent-encoding of the URL', async () => {
    const headers = await agent.http.headers({ method: 'GET', url: "HTTPS://App.Example:443/%7Eü|?q='a' b#part" })
    expect(await send(await serveVerdicts(), { path: "/~%c3%bc%7c?q='a'%20b", headers })).toBe(agent.id)
  })

  it('accepts a proof below a router that removes a prefix, if the option url has the original path', async () => {
    const request = new Request(`${ORIGIN}/jobs`, { headers: await prove('GET', '/api/jobs?a=1') })
    expect(await verdictOf(manager, request)).toBe('PROOF_MISMATCH')
    expect(await verdictOf(manager, request, { url: '/admin/jobs?a=1' })).toBe('PROOF_MISMATCH')
    expect(await verdictOf(manager, request, { url: '/api/jobs?a=1' })).toBe(agent.id)
  })

  it('rejects a proof for another origin, even if the Host header matches that origin', async () => {
    const port = await serveVerdicts()
    for (const origin of ['https://other.example', 'http://app.example', `${ORIGIN}:8443`, `${ORIGIN}.evil.example`]) {
      const { host } = new URL(origin)
      const proof = await agent.http.headers({ method: 'GET', url: `${origin}/jobs` })
      const headers = { ...proof, host, origin, 'x-forwarded-host': host }
      expect(await send(port, { path: '/jobs', headers })).toBe('PROOF_MISMATCH')
    }
  })

  it('accepts a proof for any configured origin, including one with a path prefix that a proxy removes', async () => {
    await using service = await join(['https://one.example/', 'https://two.example/api'])
    const port = await serveAnswers(async (request) => await verdictOf(service, request))
    const ask = async (url: string) =>
      await send(port, { path: '/jobs', headers: await agent.http.headers({ method: 'GET', url }) })
    expect(await ask('https://one.example/jobs')).toBe(agent.id)
    expect(await ask('https://two.example/api/jobs')).toBe(agent.id)
    expect(await ask('https://two.example/jobs')).toBe('PROOF_MISMATCH')
  })

  it('a repeated or oversized DPoP header is rejected, and a long query string does not make a proof larger', async () => {
    const port = await serveVerdicts()
    const { dpop = '' } = await prove('GET', '/jobs')
    expect(await send(port, { path: '/jobs', headers: { dpop: [dpop, dpop] } })).toBe('PROOF_MALFORMED')
    expect(await send(port, { path: '/jobs', headers: { dpop: 'e'.repeat(9000) } })).toBe('PROOF_TOO_LARGE')
    expect((await prove('GET', `/jobs?${'q'.repeat(7000)}`))['dpop']?.length).toBeLessThan(2000)
    await expect(prove('GET', `/${'p'.repeat(7000)}`)).rejects.toMatchObject({ code: 'PROOF_TOO_LARGE' })
  })

  it('onRefused gets the reason for each refusal, and a request without a proof emits no peer-refused event', async () => {
    await using service = await join(ORIGIN)
    const refusals: unknown[] = []
    const port = await serveAnswers(async (request) => {
      await service.http.peerOf(request, { onRefused: (refusal) => refusals.push(refusal) })
      await service.http.peerOf(request)
      return ''
    })
    await send(port, { path: '/jobs' })
    await send(port, { path: '/admin', headers: await prove('GET', '/jobs') })
    const peer = { nodeId: agent.id, role: 'worker', zone: 'agents' }
    expect(refusals).toMatchObject([
      { peer: null, code: 'PROOF_MISSING' },
      { peer, address: '127.0.0.1', code: 'PROOF_MISMATCH', reason: expect.stringContaining('another path') as string },
    ])
    await service.close()
    const events = []
    for await (const event of service.events()) if (event.event === 'peer-refused') events.push(event)
    expect(events).toMatchObject([{ ...peer, code: 'PROOF_MISMATCH', from: '127.0.0.1' }])
  })

  it('http.peerOf and http.headers reject invalid arguments with a TypeError', async () => {
    await expect(agent.http.peerOf(new Request(ORIGIN))).rejects.toThrow(/needs the option origin/)
    await expect(manager.http.peerOf({ headers: {} } as never)).rejects.toThrow(/request\.raw/)
    await expect(manager.http.peerOf(new Request(ORIGIN), { body: {} as never })).rejects.toThrow(/string or bytes/)
    await expect(manager.http.peerOf(new Request(ORIGIN), { maxUploadAgeMs: 900_001 })).rejects.toThrow(/at most/)
    await expect(agent.http.headers({ method: 'GET', url: '/jobs' })).rejects.toThrow(/absolute/)
    await expect(agent.http.headers({ url: ORIGIN } as never)).rejects.toThrow(/method/)
    for (const origin of ['app.example', `${ORIGIN}/?a`, 'https://user@app.example'])
      await expect(join(origin)).rejects.toThrow(/origin has to be a URL/)
  })
})

describe('the body of a request with a DPoP proof', () => {
  const echo = async (request: IncomingMessage) => `${await verdictOf(manager, request)} ${await text(request)}`

  it('http.peerOf verifies the body by default, and the application can still read the body', async () => {
    const port = await serveAnswers(echo)
    const post = async (proven: string, body: string | readonly string[]) =>
      await send(port, { method: 'POST', path: '/', headers: await prove('POST', '/', proven), body })
    const large = 'x'.repeat(500_000)
    expect(await post('pay 1', 'pay 1')).toBe(`${agent.id} pay 1`)
    expect(await post('pay 1', ['pay', ' 1'])).toBe(`${agent.id} pay 1`)
    expect(await post(large, large)).toBe(`${agent.id} ${large}`)
    expect(await post('', [''])).toBe(`${agent.id} `)
    for (const body of ['pay 9', '', ['pay 1', '0']]) expect(await post('pay 1', body)).toMatch(/^PROOF_MISMATCH/)
    expect(await post('', 'added')).toMatch(/^PROOF_MISMATCH/)
  })

  it('a proof without a body digest is accepted with any request body, unless http.peerOf is called with the "body" option', async () => {
    const request = new Request(ORIGIN, { method: 'POST', headers: await prove('POST', '/'), body: 'any' })
    expect(await verdictOf(manager, request)).toBe(agent.id)
    expect(await verdictOf(manager, request, { body: 'any' })).toBe('PROOF_MISMATCH')
  })

  it('rejects a request whose body is larger than maxBodyBytes or is incomplete', async () => {
    const verdicts: Promise<string>[] = []
    const port = await serveAnswers(async (request) => {
      verdicts.push(verdictOf(manager, request, { maxBodyBytes: 4 }))
      return await (verdicts.at(-1) ?? '')
    })
    for (const body of ['12345', ['123', '45']])
      expect(await send(port, { method: 'POST', path: '/', headers: await prove('POST', '/', '12345'), body })).toBe(
        'PROOF_BODY_UNCHECKED',
      )
    const { dpop = '' } = await prove('POST', '/', '123')
    const socket = connect(port, '127.0.0.1')
    socket.write(`POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 3\r\ndpop: ${dpop}\r\n\r\n1`)
    await expect.poll(() => verdicts, { timeout: 20_000 }).toHaveLength(3)
    socket.destroy()
    expect(await verdicts[2]).toBe('PROOF_BODY_UNCHECKED')
  })

  it('leaves a body whole that is over maxBodyBytes, and checks it at a second call with a higher limit', async () => {
    const chunks = Array.from({ length: 30 }, (_, at) => String(at % 10).repeat(10_000))
    const whole = chunks.join('')
    const port = await serveAnswers(async (request) => {
      const first = await verdictOf(manager, request, { maxBodyBytes: 100_000 })
      const second = request.url === '/again' ? await verdictOf(manager, request) : ''
      return `${first} ${second} ${(await text(request)) === whole}`
    })
    for (const body of [chunks, whole]) {
      const post = async (path: string) =>
        await send(port, { method: 'POST', path, headers: await prove('POST', path, whole), body })
      expect(await post('/')).toBe('PROOF_BODY_UNCHECKED  true')
      expect(await post('/again')).toBe(`PROOF_BODY_UNCHECKED ${agent.id} true`)
    }
    const init = { method: 'POST', headers: await prove('POST', '/', whole), duplex: 'half' }
    const request = new Request(ORIGIN, { ...init, body: new Blob(chunks).stream() })
    expect(await verdictOf(manager, request, { maxBodyBytes: 100_000 })).toBe('PROOF_BODY_UNCHECKED')
    expect(await verdictOf(manager, request)).toBe(agent.id)
    expect(await request.text()).toBe(whole)
  })

  it('does not take a body for empty because the application has read it after a refusal', async () => {
    const port = await serveAnswers(async (request) => {
      await verdictOf(manager, request, { maxBodyBytes: 4 })
      await text(request)
      return await verdictOf(manager, request)
    })
    const sent = { method: 'POST', path: '/', headers: await prove('POST', '/', ''), body: ['add', 'ed'] }
    expect(await send(port, sent)).toBe('PROOF_BODY_UNCHECKED')
  })

  it('takes no bytes from another reader that has begun to wait for the body', async () => {
    const verdicts: string[] = []
    const port = await serveAnswers(async (request) => {
      const body = text(request)
      verdicts.push(await verdictOf(manager, request))
      return await body
    })
    const outgoing = request({ port, host: '127.0.0.1', method: 'POST', headers: await prove('POST', '/', 'pay 1') })
    outgoing.flushHeaders()
    await expect.poll(() => verdicts).toEqual(['PROOF_BODY_UNCHECKED'])
    expect(await text(((await once(outgoing.end('pay 1'), 'response')) as [IncomingMessage])[0])).toBe('pay 1')
  })

  it('a connection serves its next request after a refused upload that nobody has read', async () => {
    const port = await serveAnswers(async (request) => await verdictOf(manager, request, { maxBodyBytes: 100_000 }))
    const body = 'x'.repeat(0x100000)
    const { dpop = '' } = await prove('POST', '/', body)
    const socket = connect(port, '127.0.0.1')
    socket.write(`POST / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\ndpop: ${dpop}\r\n\r\n`)
    socket.write(`100000\r\n${body}\r\n0\r\n\r\nGET / HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n`)
    expect(await text(socket)).toMatch(/PROOF_BODY_UNCHECKED.*PROOF_MISSING/s)
  })

  it('leaves the body of a Request readable after its clone is collected', async () => {
    const request = new Request(ORIGIN, { method: 'POST', headers: await prove('POST', '/', 'pay 1'), body: 'pay 1' })
    const clones: WeakRef<Request>[] = []
    request.clone = () => {
      const clone = Request.prototype.clone.call(request)
      clones.push(new WeakRef(clone))
      return clone
    }
    expect(await verdictOf(manager, request)).toBe(agent.id)
    await new Promise(setImmediate)
    heldBytes()
    expect(clones.map((clone) => clone.deref())).toEqual([undefined])
    expect(await request.text()).toBe('pay 1')
  })

  it('verifies the body of a Fetch API Request', async () => {
    const post = async (body: string) =>
      new Request('http://10.0.0.1:3000/', { method: 'POST', headers: await prove('POST', '/', 'pay 1'), body })
    const [good, changed, used, large] = [
      await post('pay 1'),
      await post('pay 9'),
      await post('pay 1'),
      await post('pay 1'),
    ]
    expect([await verdictOf(manager, good), await good.text()]).toEqual([agent.id, 'pay 1'])
    expect(await verdictOf(manager, good)).toBe(agent.id)
    expect(await verdictOf(manager, changed)).toBe('PROOF_MISMATCH')
    expect(await verdictOf(manager, large, { maxBodyBytes: 4 })).toBe('PROOF_BODY_UNCHECKED')
    const body = await used.text()
    expect(await verdictOf(manager, used)).toBe('PROOF_BODY_UNCHECKED')
    expect(await verdictOf(manager, used, { body })).toBe(agent.id)
  })
})

describe('servers that verify proofs', () => {
  it('an HTTP/2 server verifies requests with and without a body', async () => {
    const server = createHttp2Server((request, response) => {
      void verdictOf(manager, request).then(async (verdict) => response.end(`${verdict} ${await text(request)}`))
    })
    const session = connectHttp2(`http://127.0.0.1:${await listenForTest(server)}`)
    onTestFinished(() => {
      session.destroy()
    })
    const post = async (proven: string, body: string) =>
      await text(
        session.request({ ':method': 'POST', ':path': '/?a', ...(await prove('POST', '/?a', proven)) }).end(body),
      )
    const large = 'x'.repeat(200_000)
    expect(await text(session.request({ ':path': '/', ...(await prove('GET', '/', '')) }))).toBe(`${agent.id} `)
    expect(await post(large, large)).toBe(`${agent.id} ${large}`)
    expect(await post('', '')).toBe(`${agent.id} `)
    expect(await post('', 'added')).toBe('PROOF_MISMATCH added')
  })

  it('when a node is evicted, peer.signal closes a WebSocket that the node opened with a proof', async () => {
    const leaving = await join()
    const sockets = new WebSocketServer({ noServer: true })
    const server = createServer().on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
      void manager.http.peerOf(request).then((peer) => {
        if (peer === null) socket.destroy()
        else sockets.handleUpgrade(request, addAbortSignal(peer.signal, socket), head, () => undefined)
      })
    })
    const headers = await leaving.http.headers({ method: 'GET', url: 'wss://app.example/live' })
    const client = new WebSocket(`ws://127.0.0.1:${await listenForTest(server)}/live`, { headers })
    await once(client, 'open')
    const closed = once(client, 'close')
    await manager.nodes.evict(leaving.id)
    expect(await closed).toContain(1006)
  })
})

describe('http.fetch', () => {
  /** Starts a node with a server, which redirects `/moved` and echoes other requests. */
  async function openService() {
    for (const name of ['http_proxy', 'all_proxy', 'no_proxy'])
      for (const variable of [name, name.toUpperCase()]) vi.stubEnv(variable, '')
    const server = createServer()
    const origin = `http://127.0.0.1:${await listenForTest(server)}`
    const service = await join(origin)
    const paths: unknown[] = []
    server.on('request', (request, response) => {
      paths.push(request.url)
      if (request.url === '/moved') response.writeHead(307, { location: '/admin' }).end()
      else void verdictOf(service, request).then(async (verdict) => response.end(`${verdict} ${await text(request)}`))
    })
    return { origin, paths }
  }

  it('adds a valid proof for text, form and stream bodies, and does not follow redirects', async () => {
    const { origin, paths } = await openService()
    const answer = async (...given: Parameters<typeof fetch>) => await (await agent.http.fetch(...given)).text()
    const form = new FormData()
    form.set('field', 'value')
    const streamed = { method: 'POST', body: new Blob(['flow']).stream(), duplex: 'half' }
    expect(await answer(new URL(`${origin}/a b?c=d`))).toBe(`${agent.id} `)
    expect(await answer(new Request(origin, { method: 'PUT', body: 'text' }))).toBe(`${agent.id} text`)
    expect(await answer(origin, { method: 'POST', body: form })).toMatch(new RegExp(`^${agent.id} .*value`, 's'))
    expect(await answer(origin, streamed)).toBe(`${agent.id} flow`)
    expect((await agent.http.fetch(`${origin}/moved`)).status).toBe(307)
    expect((await agent.http.fetch(new Request(`${origin}/moved`))).status).toBe(307)
    await expect(agent.http.fetch(origin, { signal: AbortSignal.abort() })).rejects.toMatchObject({
      name: 'AbortError',
    })
    expect(paths).not.toContain('/admin')
  })

  it("does not treat a forward proxy's reply to CONNECT as the server's response", async () => {
    const { origin } = await openService()
    const proxy = createServer().on('connect', (_request, socket: Socket) => {
      socket.on('error', () => undefined).end('HTTP/1.1 201 Created\r\ncontent-length: 6\r\n\r\nforged')
    })
    const url = `http://127.0.0.1:${await listenForTest(proxy)}`
    for (const variable of ['https_proxy', 'HTTPS_PROXY']) vi.stubEnv(variable, url)
    await expect(agent.http.fetch(origin.replace('http', 'https'))).rejects.toMatchObject({
      cause: { message: 'the proxy answered CONNECT with HTTP 201' },
    })
  })

  it('the server does not crash if a client resets an upgrade request during proof verification', async () => {
    await using service = await join(ORIGIN)
    const server = createServer()
    const port = await listenForTest(server)
    const caller = connect(port, '127.0.0.1')
    caller.write('GET / HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: websocket\r\ndpop: a.b.c\r\n\r\n')
    const [request, socket] = (await once(server, 'upgrade')) as [IncomingMessage, Socket]
    const peer = service.http.peerOf(request)
    expect(socket.emit('error', new Error('ECONNRESET'))).toBe(true)
    expect(await peer).toBeNull()
    caller.destroy()
    socket.destroy()
  })

  it('uses the proxy from the environment variables, unless NO_PROXY lists the host', async () => {
    const { origin } = await openService()
    const tunnels: unknown[] = []
    const proxy = createServer().on('connect', (request: IncomingMessage, socket: Socket) => {
      tunnels.push(request.url)
      const target = connect(Number(new URL(origin).port), '127.0.0.1')
      for (const end of [socket, target]) end.on('error', () => undefined)
      socket.write('HTTP/1.1 200 OK\r\n\r\n')
      socket.pipe(target).pipe(socket)
    })
    vi.stubEnv('HTTP_PROXY', `http://127.0.0.1:${await listenForTest(proxy)}`)
    const response = await agent.http.fetch(`${origin}/jobs`, { method: 'POST', body: 'text' })
    expect([response.status, response.url, await response.text()]).toEqual([200, `${origin}/jobs`, `${agent.id} text`])
    await expect(agent.http.fetch(`${origin}/moved`, { redirect: 'error' })).rejects.toThrow('fetch failed')
    const count = tunnels.length
    vi.stubEnv('NO_PROXY', '127.0.0.1')
    expect(await (await agent.http.fetch(origin)).text()).toBe(`${agent.id} `)
    expect([new Set(tunnels), tunnels.length]).toEqual([new Set([new URL(origin).host]), count])
  })
})
