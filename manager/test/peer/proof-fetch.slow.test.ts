import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import { createServer as createTcpServer, type Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import { gzipSync } from 'node:zlib'
import { createTestbed } from 'leastwise/testing'
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { listenForTest, setProxyVariables, startForwardProxy } from '../../../test/support/forward-proxy.ts'
import { verdictOf } from '../cluster/support/proof-support.ts'

beforeEach(() => {
  setProxyVariables()
})

/** A server that verifies proofs, and a manager that sends requests to it. `/STATUS?LOCATION` redirects. */
async function startServer(otherwise?: RequestListener) {
  const testbed = createTestbed()
  onTestFinished(testbed.close)
  const server = createServer(otherwise)
  const origin = `http://${await listenForTest(server)}`
  const manager = await testbed.openManager({ directory: 'manager', listen: '127.0.0.1:0', origin })
  const seen: string[] = []
  const verify: RequestListener = (request, response) => {
    void verdictOf(manager, request).then(async (verdict) => {
      const { method, url = '', headers } = request
      const [, status = '200', location = ''] = /^\/(30\d)\?(.*)/.exec(url) ?? []
      const parts = [
        verdict === manager.id ? 'proven' : verdict,
        method,
        url,
        headers['content-type'],
        await text(request),
      ]
      seen.push(parts.join(' ').trim())
      response.writeHead(Number(status), { location: decodeURIComponent(location) }).end()
    })
  }
  if (otherwise === undefined) server.on('request', verify)
  return { origin, seen, fetch: manager.http.fetch }
}

it('http.fetch works with a stub of the global fetch, which reads the headers in either form and answers without any', async () => {
  const { origin, seen, fetch } = await startServer()
  const real = globalThis.fetch
  onTestFinished(() => {
    vi.unstubAllGlobals()
  })
  for (const answer of [{ status: 200 }, { status: 401, headers: {} }, undefined]) {
    vi.stubGlobal('fetch', (_url: string, { headers }: { headers: Headers }) => headers.has('dpop') && answer)
    expect(await fetch(origin)).toBe(answer)
  }
  vi.stubGlobal(
    'fetch',
    async (url: string, init: { headers: object }) =>
      await real(url, { ...init, headers: { ...init.headers, 'content-type': 'a/b' } }),
  )
  await fetch(`${origin}/jobs`)
  expect(seen).toEqual(['proven GET /jobs a/b'])
})

describe.each(['without a proxy', 'behind a forward proxy'])('http.fetch %s', (route) => {
  beforeEach(async () => {
    if (route === 'without a proxy') return
    const { host, requests } = await startForwardProxy()
    setProxyVariables({ HTTP_PROXY: `http://al:p%40ss@${host}` })
    onTestFinished(() => {
      expect(requests[0]?.headers['proxy-authorization']).toBe(`Basic ${btoa('al:p@ss')}`)
    })
  })

  it('follows redirects on request, with a new proof each, and changes the method as fetch does', async () => {
    const { origin, seen, fetch } = await startServer()
    const init = { method: 'POST', body: 'done', headers: { 'content-type': 'a/b' }, redirect: 'follow' } as const
    const response = await fetch(`${origin}/307?/303?/jobs`, init)
    expect([response.status, response.url, response.redirected]).toEqual([200, `${origin}/jobs`, true])
    expect(response.clone().clone().redirected).toBe(true)
    await fetch(`${origin}/302?/jobs`, { ...init, method: 'PUT' })
    expect(seen).toEqual([
      'proven POST /307?/303?/jobs a/b done',
      'proven POST /303?/jobs a/b done',
      'proven GET /jobs',
      'proven PUT /302?/jobs a/b done',
      'proven PUT /jobs a/b done',
    ])
  })

  it('sends a body whose length the caller has given', async () => {
    const { origin, seen, fetch } = await startServer()
    await fetch(`${origin}/jobs`, {
      method: 'PUT',
      body: 'done',
      headers: { 'content-type': 'a/b', 'content-length': '4' },
    })
    expect(seen).toEqual(['proven PUT /jobs a/b done'])
  })

  it('refuses a misspelt `redirect` before it sends', async () => {
    const { origin, seen, fetch } = await startServer()
    await expect(fetch(origin, { redirect: 'eror' as never })).rejects.toThrow(TypeError)
    await fetch(origin, { redirect: 'error' })
    expect(seen).toEqual(['proven GET /'])
  })

  it('treats an undefined dispatcher as none', async () => {
    const { origin, fetch } = await startServer()
    expect((await fetch(origin, { dispatcher: undefined } as RequestInit)).status).toBe(200)
  })

  it('checks the strongest digest of `integrity`, in the last response of a redirect', async () => {
    const { origin, fetch } = await startServer(({ url }, response) =>
      url === '/' ? response.writeHead(302, { location: '/update' }).end() : response.end('update'),
    )
    const digest = (name: string, content: string) => `${name}-${createHash(name).update(content).digest('base64')}`
    const download = async (...digests: string[]) =>
      await (await fetch(new Request(origin, { integrity: digests.join(' ') }), { redirect: 'follow' })).text()
    expect(await download(digest('sha512', 'other'), digest('sha512', 'update'))).toBe('update')
    await expect(download(digest('sha256', 'update'), digest('sha384', 'other'))).rejects.toThrow('fetch failed')
    await expect(fetch(`${origin}/update`, { integrity: digest('sha256', 'other') })).rejects.toThrow('fetch failed')
    await expect(fetch(origin, { integrity: digest('sha256', 'update') })).rejects.toMatchObject({
      cause: { message: 'integrity mismatch in a response with the status 302' },
    })
  })

  it('makes no proof for a redirect to another origin, and ends a loop', async () => {
    const [{ origin, seen, fetch }, other] = [await startServer(), await startServer()]
    expect((await fetch(`${origin}/307?${other.origin}/jobs`, { redirect: 'follow' })).status).toBe(307)
    expect(other.seen).toEqual([])
    await expect(fetch(`${origin}/302?%23`, { redirect: 'follow' })).rejects.toThrow('fetch failed')
    expect(seen).toHaveLength(1 + 21)
  })

  it('returns a Response that is decompressed', async () => {
    const { origin, fetch } = await startServer((_, response) =>
      response.writeHead(200, { 'content-encoding': 'gzip' }).end(gzipSync('jobs')),
    )
    const response = await fetch(origin)
    expect([response instanceof Response, await response.text()]).toEqual([true, 'jobs'])
  })

  it('ends a streaming response when the reader leaves, and rejects a read with the reason of the signal', async () => {
    const ends: Promise<unknown>[] = []
    const { origin, fetch } = await startServer((_, response) => {
      ends.push(once(response, 'close'))
      response.write(Buffer.alloc(200_000))
    })
    const reader = (await fetch(origin)).body!.getReader()
    await reader.read()
    await reader.cancel()
    const stop = new AbortController()
    const read = (await fetch(origin, { signal: stop.signal })).text()
    stop.abort()
    await expect(read).rejects.toMatchObject({ name: 'AbortError' })
    expect(await Promise.all(ends)).toHaveLength(2)
  })
})

describe('http.fetch with a forward proxy that fails', () => {
  it('names a wrong password', async () => {
    const [{ origin, fetch }, { host }] = [await startServer(), await startForwardProxy(407)]
    setProxyVariables({ HTTP_PROXY: `http://al:hunter2@${host}` })
    await expect(fetch(origin)).rejects.toMatchObject({
      cause: { message: expect.stringContaining('password') as string },
    })
  })

  it('fails after one attempt if the proxy closes the connection', async () => {
    const { origin, fetch } = await startServer()
    let attempts = 0
    const proxy = createServer().on('connect', (_, socket) => {
      attempts += 1
      socket.destroy()
    })
    setProxyVariables({ HTTP_PROXY: `http://${await listenForTest(proxy)}` })
    await expect(fetch(origin)).rejects.toThrow('fetch failed')
    expect(attempts).toBe(1)
  })

  it('closes the connection to a silent proxy when the request is aborted', async () => {
    const { origin, fetch } = await startServer()
    const silent = createTcpServer()
    setProxyVariables({ HTTP_PROXY: `http://${await listenForTest(silent)}` })
    const stop = new AbortController()
    const response = fetch(origin, { signal: stop.signal })
    const [socket] = (await once(silent, 'connection')) as [Socket]
    await once(socket, 'data')
    stop.abort()
    await expect(response).rejects.toMatchObject({ name: 'AbortError' })
    await once(socket, 'close')
  })
})

describe('http.fetch sends what the global fetch sends', () => {
  const form = new FormData()
  form.append('a"b\n', 'é\nline')
  form.append('file', new Blob(['one'], { type: 'text/csv' }), 'é"\n.csv')
  form.append('blob', new Blob(['two']))
  const bodies = {
    text: () => 'é\ud800',
    bytes: () => Buffer.from('bytes'),
    'a view': () => new DataView(Uint8Array.of(65, 66, 67).buffer, 1),
    parameters: () => new URLSearchParams({ a: 'b c' }),
    'a blob': () => new Blob(['blob'], { type: 'a/b' }),
    'a form': () => form,
    'a stream': () => new Blob(['a'.repeat(1_048_576)]).stream(),
  }

  it('for a blob in a form that has no name, as under Bun', async () => {
    const { origin, seen, fetch } = await startServer()
    const body = new FormData()
    body.append('report', new Blob(['two']))
    Object.defineProperty(body.get('report'), 'name', { value: undefined })
    await fetch(origin, { method: 'POST', body })
    expect(seen.join()).toContain('filename="blob"')
  })

  it.each(Object.entries(bodies))('for %s, in init and in a Request', async (_, body) => {
    const { origin, seen, fetch } = await startServer()
    const init = () => ({ method: 'POST', body: body(), duplex: 'half' })
    await globalThis.fetch(origin, init())
    await fetch(origin, init())
    await fetch(new Request(origin, init()))
    const [plain = '', ...proven] = seen.map((line) => line.replace(/-+formdata[\w-]+/g, 'BOUNDARY'))
    expect(proven).toEqual(Array(2).fill(plain.replace('PROOF_MISSING', 'proven')))
  })

  it('for the cache mode and the referrer of a Request', async () => {
    const { origin, fetch } = await startServer(({ headers }, response) =>
      response.end(`${headers['cache-control']} ${headers.referer}`),
    )
    const request = new Request(origin, { cache: 'no-store', referrer: `${origin}/page` })
    expect(await (await fetch(request)).text()).toBe(`no-cache ${origin}/page`)
    expect(request.headers.has('dpop')).toBe(false)
  })
})

it('http.fetch can be aborted while it reads the body of the request', async () => {
  const { origin, fetch } = await startServer()
  const init = { method: 'PUT', body: new ReadableStream(), duplex: 'half', signal: AbortSignal.timeout(1) }
  await expect(fetch(origin, init)).rejects.toMatchObject({ name: 'TimeoutError' })
})
