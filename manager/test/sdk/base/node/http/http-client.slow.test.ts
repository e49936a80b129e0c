import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { createServer as createPlainServer, type IncomingMessage, type RequestListener } from 'node:http'
import { createServer, get, type ServerOptions } from 'node:https'
import { connect, createServer as createTcpServer } from 'node:net'
import { join } from 'node:path'
import { TLSSocket } from 'node:tls'
import { gzipSync } from 'node:zlib'
import { type HttpRequestOptions, sendHttpRequest } from '@leastwise/base/node'
import { vaultSource } from '@leastwise/cluster/sources'
import { httpsPost, openCa } from '@leastwise/identity/node/parts'
import { forwardProxyFor } from '@leastwise/swarm/node'
import { openJoinTokens } from '@leastwise/tokens/node'
import { httpSource } from '@leastwise/trust/node'
import { resolveImage } from '@leastwise/trust/node/images'
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { obtainTrustBundle } from '../../../../../../packages/identity/src/node/blocks/identity/trust-bundle-source.ts'
import { serverCertificate } from '../../../../../../test/support/external-ca-support.ts'
import { listenForTest, setProxyVariables, startForwardProxy } from '../../../../../../test/support/forward-proxy.ts'
import { manifestOf, sha256Of } from '../../../../../../test/support/image-registry.ts'
import { tempDir } from '../../../../../../test/support/temp-dir.ts'
import { testCluster } from '../../../../../../test/support/test-authority.ts'
import { createJwtKeyResolver } from '../../../../../packages/manager/src/nodes/join-rules/issuer-keys.ts'
import { textFrom } from '../../../../ports/secret-source.ts'

const cluster = await testCluster({ now: Date.now() })
const identity = await serverCertificate(cluster)
const ca = cluster.root.pem
const { signal } = new AbortController()
const POST = { method: 'POST', body: Buffer.from('{}') } as const
const sayHello: RequestListener = (_, response) => response.end('hello')

beforeEach(() => {
  setProxyVariables()
})

/** Starts a server that records its requests. With `tls: null` it speaks plain HTTP. */
async function serve(answer: RequestListener, tls: ServerOptions | null = {}) {
  const seen: IncomingMessage[] = []
  const server = tls === null ? createPlainServer(answer) : createServer({ ...identity, ...tls }, answer)
  const host = await listenForTest(server.on('request', (request: IncomingMessage) => seen.push(request)))
  return { host, seen, origin: `${tls === null ? 'http' : 'https'}://${host}` }
}

/** Starts a server that only the proxy of `all_proxy` reaches. A firewall cuts or ignores each direct connection. */
async function serveBehindProxy(answer: RequestListener, tls: ServerOptions | null = {}, firewall = 'cuts') {
  const server = await serve(answer, tls)
  const host = await listenForTest(createTcpServer((socket) => (firewall === 'cuts' ? socket.destroy() : socket)))
  const connects: IncomingMessage[] = []
  const proxy = createPlainServer().on('connect', (request, socket) => {
    connects.push(request)
    const target = connect(Number(new URL(server.origin).port), '127.0.0.1').on('error', () => socket.destroy())
    socket.write('HTTP/1.1 200 OK\r\n\r\n')
    socket.once('close', () => target.destroy())
    socket.pipe(target).pipe(socket)
  })
  setProxyVariables({ all_proxy: `http://al:p%40ss@${await listenForTest(proxy)}` })
  return { host, connects, seen: server.seen, origin: server.origin.replace(server.host, host) }
}

async function send(origin: string, options: Partial<HttpRequestOptions> = {}): Promise<string> {
  return String((await sendHttpRequest(new URL(origin), { maxBytes: 100, signal, tls: { ca }, ...options })).body)
}

describe('a server that only the forward proxy reaches', () => {
  /** Like {@link serveBehindProxy}. Checks the headers of all requests at the end of the test. */
  async function start(answer: RequestListener, tls: ServerOptions | null = {}) {
    const { host, connects, seen, origin } = await serveBehindProxy(answer, tls)
    onTestFinished(() => {
      const ofServer = { 'user-agent': 'leastwise', host }
      const ofProxy = { ...ofServer, 'proxy-authorization': `Basic ${btoa('al:p@ss')}` }
      expect(seen.length).toBeGreaterThan(0)
      for (const { headers } of connects) expect(headers).toMatchObject(ofProxy)
      for (const { headers } of seen) expect(headers).toMatchObject(ofServer)
      for (const { headers } of seen) expect(headers).not.toHaveProperty('proxy-authorization')
    })
    return { host, origin, seen }
  }

  it('serves a secret as a Vault', async () => {
    const { origin } = await start((_, response) => response.end('{"data":{"data":{"password":"heron"}}}'))
    expect(await textFrom(vaultSource({ address: origin, serverRoots: ca, token: 't' }), 'db#password')).toBe('heron')
  })

  it('serves the keys of a join rule', async () => {
    const keys = [generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey.export({ format: 'jwk' })]
    const { origin } = await start(({ headers }, response) => {
      const issuer = `https://${headers.host}`
      response.end(JSON.stringify({ issuer, jwks_uri: `${issuer}/keys`, keys }))
    })
    const caFile = join(tempDir(), 'ca.pem')
    writeFileSync(caFile, ca, { mode: 0o600 })
    const rule = { name: 'ci', issuer: origin, claims: {}, maxNodes: 1, createdAt: 0, caFile }
    const key = await createJwtKeyResolver(rule, Date.now)({ alg: 'ES256' }, { payload: '', signature: '' })
    expect(key).toMatchObject({ type: 'public' })
  })

  it('serves a manifest as a registry, after a token request and a redirect', async () => {
    const { host } = await start(({ url, headers }, response) => {
      const challenge = { 'www-authenticate': `Bearer realm="https://${headers.host}/token"` }
      if (url === '/token') response.end('{"token":"access"}')
      else if (url === '/store') response.end(manifestOf(1))
      else if (headers.authorization === 'Bearer access') response.writeHead(307, { location: '/store' }).end()
      else response.writeHead(401, challenge).end()
    })
    const docker = tempDir()
    vi.stubEnv('DOCKER_CONFIG', docker)
    mkdirSync(join(docker, 'certs.d', host), { recursive: true })
    writeFileSync(join(docker, 'certs.d', host, 'ca.crt'), ca)
    const credentials = { host, username: '', password: '', identityToken: 'refresh' }
    expect(await resolveImage(`${host}/app:1`, { credentials })).toMatchObject({ sha256: sha256Of(manifestOf(1)) })
  })

  it('serves signed metadata, also if it is stored with gzip', async () => {
    const { origin } = await start(
      (_, to) => to.writeHead(200, { 'content-encoding': 'gzip' }).end(gzipSync('{}')),
      null,
    )
    expect(await httpSource(origin).fetch('root.json', 100)).toEqual(new TextEncoder().encode('{}'))
  })

  it('gets one request with the client certificate as an external CA', async () => {
    const { origin, seen } = await start(
      ({ socket }, response) => response.writeHead(socket instanceof TLSSocket && socket.authorized ? 200 : 403).end(),
      { requestCert: true, ca },
    )
    const request = { url: origin, body: POST.body, deadlineMs: 20_000, maxAnswerBytes: 100, signal }
    const client = await cluster.issue()
    expect(await httpsPost({ serverRoots: ca, identity: () => client }).post(request)).toMatchObject({ status: 200 })
    const { root } = await testCluster({ now: Date.now() })
    const distrusting = httpsPost({ serverRoots: root.pem, identity: () => null })
    await expect(distrusting.post(request)).rejects.toThrowCode('EXTERNAL_CA_UNTRUSTED')
    expect(seen).toHaveLength(1)
  })

  it('serves a trust bundle', async () => {
    await using authority = await openCa({ directory: join(tempDir(), 'ca') })
    const { trustBundle } = authority
    await using tokens = await openJoinTokens({ directory: join(tempDir(), 'tokens'), trustBundle })
    const { origin } = await start((_, response) => response.end(trustBundle))
    const { token } = await tokens.create({ role: 'worker' })
    expect(await obtainTrustBundle(origin, token, signal)).toBe(trustBundle)
  })

  it.each([{}, POST])('gets a request once if the firewall ignores direct connections: %j', async (options) => {
    const { origin, seen } = await serveBehindProxy(sayHello, {}, 'ignores')
    expect([await send(origin, options), await send(origin, options), seen.length]).toEqual(['hello', 'hello', 2])
  })

  it('is not reached if NO_PROXY lists it', async () => {
    const { origin, connects } = await serveBehindProxy(sayHello)
    vi.stubEnv('NO_PROXY', '127.0.0.1')
    await expect(send(origin)).rejects.toThrow()
    expect(connects).toEqual([])
  })

  it('gets no secret over plain HTTP', async () => {
    const { origin, host, connects } = await serveBehindProxy(sayHello, null)
    await expect(textFrom(vaultSource({ address: origin }), 'db#password')).rejects.toThrowCode('SOURCE_FAILED')
    await expect(httpSource(`${origin}/?key=1`).fetch('root.json', 100)).rejects.toThrow()
    await expect(send(`http://al:secret@${host}`)).rejects.toThrow()
    expect(connects).toEqual([])
  })

  it('gives an error with the status if the proxy refuses the login', async () => {
    const [{ origin }, proxy] = [await serveBehindProxy(sayHello), await startForwardProxy(407)]
    setProxyVariables({ HTTPS_PROXY: proxy.host })
    await expect(send(origin)).rejects.toMatchObject({ code: 'PROXY_STATUS_407' })
  })
})

describe('a server that is reached directly while a proxy variable is set', () => {
  it.each(['refuses', 'is silent', 'hangs up', 'speaks SOCKS'])(
    'answers, also slowly, if the proxy %s',
    async (kind) => {
      const broken = await listenForTest(createTcpServer((socket) => (kind === 'hangs up' ? socket.destroy() : socket)))
      const proxy = kind === 'refuses' ? (await startForwardProxy(403)).host : broken
      setProxyVariables({ ALL_PROXY: `${kind === 'speaks SOCKS' ? 'socks5' : 'http'}://${proxy}` })
      const slow = await serve((_, response) => setTimeout(() => response.end('late'), 1200), null)
      const { origin } = await serve(sayHello)
      expect(await Promise.all([send(origin), send(origin, POST), send(slow.origin)])).toEqual([
        'hello',
        'hello',
        'late',
      ])
    },
  )

  it.each([{}, null])('gets a POST once, also if it cuts the connection (TLS: %j)', async (tls) => {
    const [{ origin, seen }, proxy] = [await serve(({ socket }) => socket.destroy(), tls), await startForwardProxy()]
    setProxyVariables({ ALL_PROXY: proxy.host })
    await expect(send(origin, POST)).rejects.toThrow()
    expect(seen).toHaveLength(1)
  })

  it('gets no request through the proxy if its certificate is not trusted', async () => {
    const [{ origin, seen }, proxy] = [await serve(sayHello), await startForwardProxy()]
    setProxyVariables({ HTTPS_PROXY: proxy.host })
    await expect(send(origin, { tls: {} })).rejects.toHaveProperty('authorizationError')
    expect(seen).toEqual([])
  })
})

describe('the agent of forwardProxyFor', () => {
  async function statusThrough(proxyStatus: number): Promise<number | undefined> {
    const [{ origin }, proxy] = [await serve(sayHello), await startForwardProxy(proxyStatus)]
    setProxyVariables({ HTTPS_PROXY: proxy.host })
    const { agent, targetOptions } = (await forwardProxyFor(origin, signal))!
    const [response] = (await once(get(origin, { agent, ...targetOptions, ca }), 'response')) as [IncomingMessage]
    return response.resume().statusCode
  }

  it.each([200, 407])('gives a response if the proxy answers CONNECT with %i', async (status) => {
    expect(await statusThrough(status)).toBe(status)
  })
})
