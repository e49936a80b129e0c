import { mkdirSync, writeFileSync } from 'node:fs'
import { createServer as createTcpServer } from 'node:net'
import { join } from 'node:path'
import { TLSSocket } from 'node:tls'
import { gzipSync } from 'node:zlib'
import { type HttpRequestOptions, sendHttpRequest } from '@leastwise/mtls/http/send-request.ts'
import { httpsPost, openCa } from 'leastwise/identity/node/parts'
import { openJoinTokens } from 'leastwise/tokens/node'
import { httpSource } from 'leastwise/trust/node'
import { resolveImage } from 'leastwise/trust/node/images'
import { beforeEach, describe, expect, it, vi } from 'vitest'
import { obtainTrustBundle } from '../../../../blocks/machine/src/identity/joining/trust-bundle-source.ts'
import { listenForTest, setProxyVariables, startForwardProxy } from '../../../support/forward-proxy.ts'
import { manifestOf, sha256Of } from '../../../support/image-registry.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { testCluster } from '../../../support/test-authority.ts'
import { ca, cluster, sayHello, serve, serveAndCheckHeaders, serveBehindProxy } from './proxied-servers.ts'

const { signal } = new AbortController()
const POST = { method: 'POST', body: Buffer.from('{}') } as const

beforeEach(() => {
  setProxyVariables()
})

async function send(origin: string, options: Partial<HttpRequestOptions> = {}): Promise<string> {
  return String((await sendHttpRequest(new URL(origin), { maxBytes: 100, signal, tls: { ca }, ...options })).body)
}

describe('a server that only the forward proxy reaches', () => {
  it('serves a manifest as a registry, after a token request and a redirect', async () => {
    const { host } = await serveAndCheckHeaders(({ url, headers }, response) => {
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
    const { origin } = await serveAndCheckHeaders(
      (_, to) => to.writeHead(200, { 'content-encoding': 'gzip' }).end(gzipSync('{}')),
      null,
    )
    expect(await httpSource(origin).fetch('root.json', 100)).toEqual(new TextEncoder().encode('{}'))
  })

  it('gets one request with the client certificate as an external CA', async () => {
    const { origin, seen } = await serveAndCheckHeaders(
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
    const { origin } = await serveAndCheckHeaders((_, response) => response.end(trustBundle))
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
