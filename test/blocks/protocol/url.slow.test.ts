import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { createServer as createPlainServer, type RequestListener } from 'node:http'
import { Agent, createServer } from 'node:https'
import { duplexPair } from 'node:stream'
import { text } from 'node:stream/consumers'
import { connect as connectTls } from 'node:tls'
import { IdentityError } from 'leastwise/identity'
import { createManualClock, type Identity, memoryStore, openIdentity } from 'leastwise/identity/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { sendMessage } from '../../../blocks/machine/src/requesting/send-message.ts'
import { openServerList } from '../../../blocks/machine/src/requesting/server-list.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'
import { listen, wrong } from '../machine/support.ts'
import { DOWN, openServer, send, V1, watchWarnings, withExpiredWorker } from './support.ts'

const NEVER = new AbortController().signal

const listed = (origin: string) => ({ origin, hasOthers: true })

/** A server with the certificate of an identity, and without `serveHttps`. */
const otherServer = async (identity: Identity, listener: RequestListener): Promise<string> =>
  await listen(createServer(identity.serverOptions(), listener))

describe('the option url', () => {
  it('refuses a value that is no https origin, before it creates the directory', async () => {
    const directory = `${tempDir()}/machine`
    const urls = ['', 'a.example', 'http://a.example', 'https://a.example/app', 'https://a.example?b', 'https://u:p@a']
    for (const url of [...urls, 'https://a,b', 'https://a:1,https://b:1', undefined, 7, [], [DOWN, null], [[DOWN]]])
      await expect(openIdentity({ directory, url: wrong(url) })).rejects.toThrow(/url must be an https: origin/)
    await expect(openIdentity({ directory, url: DOWN, signal: wrong({}) })).rejects.toThrow(/AbortSignal/)
    expect(existsSync(directory)).toBe(false)
  })

  it.for([
    [{}, 'url is missing'],
    [{ token: () => 'a', trustBundle: 'b' }, 'url is missing'],
    [{ url: undefined }, 'url is missing'],
    [{ uri: DOWN }, /no option "uri".* url,/],
    [{ join: () => '' }, 'renew must be a function, but is undefined'],
    [{ url: [] }, 'the array is empty'],
    [{ url: 'a.example:8443' }, 'url has no scheme; begin it with https://'],
    [{ url: [DOWN, 'wss://a.example'] }, 'item 2 has another scheme'],
    [{ url: 'https://a:1, https://b:1' }, 'has a comma'],
    [{ url: 'https://a%2Cb' }, 'has a comma'],
    [{ url: 'https://a:1 https://b:1' }, 'has a space'],
    [{ url: `"${DOWN}"` }, 'is in quotes'],
    [{ url: 'https://::1:8443' }, 'no valid host and port'],
    [{ url: 'https://me:hidden@a' }, /^(?!.*hidden).*a password/],
    [{ url: `${DOWN}/app` }, 'has a path'],
    [{ url: `${DOWN}#top` }, 'a fragment'],
  ] as const)('says what is wrong with the options %j', async ([options, words]) => {
    await expect(openIdentity(wrong({ store: memoryStore(), ...options }))).rejects.toThrow(words)
  })

  it('takes a URL, capital letters and spaces, and sends only the token of a messy file', async () => {
    const { tokens, serve, join, newToken } = await openServer()
    const redeem = vi.fn(tokens.redeem)
    const { url } = await serve({ tokens: { redeem } })
    const token = await newToken({ uses: 2 })
    await join({ url: new URL(url), token })
    await join({ url: ` ${url.toUpperCase()}/\r\n`, token: Buffer.from(`\ufeffPIN=1\r\nT="${token}"\r\n`) })
    expect(redeem.mock.calls.map(([sent]) => sent)).toEqual([token, token])
  })

  it('fails at once with an IdentityError that has the code of the refusal', async () => {
    const { tokens, serve, join, newToken } = await openServer()
    const [spent, revoked] = [await newToken(), await tokens.create({ role: 'worker' })]
    await Promise.all([join({ token: spent }), tokens.revoke(revoked.id)])
    const denied = Object.assign(new Error('no'), { code: 'TOKEN_DENIED' })
    const strict = await serve({ tokens: { redeem: async () => await Promise.reject(denied) } })
    for (const [options, code] of [
      [{ token: spent }, 'TOKEN_EXHAUSTED'],
      [{ token: revoked.token }, 'TOKEN_REVOKED'],
      [{ token: await newToken({ role: 'manager' }) }, 'TOKEN_WRONG_ROLE'],
      [{ token: 'typo' }, 'TOKEN_MALFORMED'],
      [{ token: undefined }, 'TOKEN_NEEDED'],
      [{ url: (await serve({})).url }, 'ROUTE_UNKNOWN'],
      [{ url: strict.url }, 'REQUEST_REFUSED'],
    ] as const) {
      const error: unknown = await join(options).catch((thrown: unknown) => thrown)
      expect(error).toBeInstanceOf(IdentityError)
      expect(error).toMatchObject({ code, retryable: false })
    }
  })

  it('waits for a server that is down with one warning, and the signal ends only that wait', async () => {
    const [{ tokens, serve, join }, warnings, stop] = [await openServer(), watchWarnings(), new AbortController()]
    const { server, url } = await serve({ tokens })
    await once(server.close(), 'close')
    const joining = join({ url, signal: stop.signal })
    await until('the warning', () => warnings().length > 0)
    server.listen(Number(new URL(url).port), '127.0.0.1')
    const worker = await joining
    expect(warnings()).toEqual([expect.stringMatching(/^openIdentity waits: .*ECONNREFUSED.*onRenewalFailed/)])
    stop.abort(new Error('given up'))
    await worker.renewNow()
    await expect(join({ url: DOWN, signal: stop.signal })).rejects.toThrow('given up')
  })

  it('sends a large body through connect in pieces, so that it passes a limit on the size of messages', async () => {
    const { me, tokens, join } = await openServer()
    const server = me.serveHttps({ tokens }, (request, response) => void text(request).then((all) => response.end(all)))
    const sizes: number[] = []
    const connect = () => {
      const [near, far] = duplexPair()
      const write = near._write.bind(near)
      near._write = (chunk: Buffer, ...rest) => {
        sizes.push(chunk.length)
        write(chunk, ...rest)
      }
      server.accept(far)
      return near
    }
    const [worker, body] = [await join({ connect }), '0123456789'.repeat(50_000)]
    const [status, echo] = await send(`${DOWN}/echo`, worker.clientOptions(), body)
    expect([status, echo === body, Math.max(...sizes)]).toEqual([200, true, 65_536])
  })

  it('opens a machine that has joined while its server is down, and soon asks again for its list', async () => {
    const [{ ca, server, url, join }, store, clock] = [await openServer(), memoryStore(), createManualClock()]
    await (await join({ store })).close()
    await once(server.close(), 'close')
    const worker = await join({ store, clock })
    await ca.evict(worker.nodeId)
    await once(server.listen(Number(new URL(url).port), '127.0.0.1'), 'listening')
    const start = clock.now()
    await until('the eviction', async () => {
      await clock.advance(Math.min(500, start + 20_000 - clock.now()))
      return worker.isEvicted === true
    })
    await expect(worker.renewNow()).rejects.toThrowCode('NODE_EVICTED')
  })

  it('follows a new role and a new root with no code of the host', async () => {
    const [{ ca, join }, clock] = [await openServer(), createManualClock()]
    const [worker, root] = [await join({ clock }), ca.trustBundle]
    const soon = async (what: string, isDone: () => boolean): Promise<unknown> =>
      await until(what, async () => {
        await clock.advance(1000)
        return isDone()
      })
    await ca.setRole(worker.nodeId, 'manager')
    await soon('the promotion', () => worker.role === 'manager')
    await ca.rotateRoot()
    await soon('the new root', () => ca.trustBundle !== root && worker.trustBundle === ca.trustBundle)
    await worker.renewNow()
  })

  it.each([
    [404, '', 'TRUST_BUNDLE_UNAVAILABLE'],
    [200, '<html>', 'TRUST_BUNDLE_UNAVAILABLE'],
    [403, '{"code":"NODE_EVICTED"}', 'TRUST_BUNDLE_UNAVAILABLE'],
    [499, '', 'TRUST_BUNDLE_UNAVAILABLE'],
    [429, '', 'MANAGER_UNREACHABLE'],
    [500, '', 'MANAGER_UNREACHABLE'],
  ])('reads the status %i of an unverified server with the body %j as %s', async (status, body, code) => {
    const [{ me, join }, stop] = [await openServer(), new AbortController()]
    const url = await otherServer(me, (_request, response) => response.writeHead(status).end(body))
    const onRenewalFailed = (error: Error): void => stop.abort(error)
    await expect(join({ url, onRenewalFailed, signal: stop.signal })).rejects.toThrowCode(code)
  })

  it('says that a port of plain HTTP does not speak TLS, and names the option connect', async () => {
    const [{ join }, stop] = [await openServer(), new AbortController()]
    const url = await listen(wrong(createPlainServer()))
    const waiting = { onRenewalFailed: (error: Error) => stop.abort(error), signal: stop.signal }
    await expect(join({ url, ...waiting })).rejects.toThrow(/does not speak TLS; .* option connect/)
  })

  it('reads 128 KiB of a response with PEM, and no more', async () => {
    const { me } = await openServer()
    let length = 131_072
    const url = await otherServer(me, (_request, response) => response.end('{}'.padEnd(length)))
    const via = { ...me.clientOptions(), signal: NEVER }
    expect(await sendMessage(listed(url), 'renew', {}, via)).toHaveLength(length)
    length += 1
    await expect(sendMessage(listed(url), 'renew', {}, via)).rejects.toThrow(/over 131072 bytes/)
    expect(await sendMessage(listed(url), 'evictions', {}, via)).toHaveLength(length)
  })

  it('repeats a request whose kept connection the server has just closed, and names a wrong server', async () => {
    const { me } = await openServer()
    const used = new WeakSet<object>()
    const url = await otherServer(me, ({ socket, url: path }, response) => {
      if (used.has(socket)) socket.destroy()
      else response.writeHead(path === `${V1}renew` ? 200 : 404).end('{"code":"anything"}')
      used.add(socket)
    })
    const via = { ...me.clientOptions(), signal: NEVER }
    for (const _ of [1, 2]) expect(await sendMessage(listed(url), 'renew', {}, via)).toContain('anything')
    await expect(sendMessage(listed(url), 'secrets', {}, via)).rejects.toThrowCode('ROUTE_UNKNOWN')
  })
})

describe('a list in the option url', () => {
  it('moves on when a server is down or of another CA, and stays with the one that answers', async () => {
    const [{ serve, tokens, join }, foreign] = [await openServer(), await openServer()]
    const [withoutTokens, first, second] = [await serve({}), await serve({ tokens }), await serve({ tokens })]
    const [onFirst, onSecond] = [vi.fn(), vi.fn()]
    second.server.on('secureConnection', onSecond)
    const worker = await join({ url: [DOWN, foreign.url, withoutTokens.url, first.url, second.url] })
    await worker.renewNow()
    expect(onSecond).not.toHaveBeenCalled()
    first.server.close().closeAllConnections()
    await worker.renewNow()
    await once(
      first.server.on('secureConnection', onFirst).listen(Number(new URL(first.url).port), '127.0.0.1'),
      'listening',
    )
    await worker.renewNow()
    expect([onFirst.mock.calls.length, onSecond.mock.calls.length > 0]).toEqual([0, true])
  })

  it('asks no second server after a refusal, and waits if one is down and one is wrong', async () => {
    const [{ url, serve, join, newToken }, foreign, stop] = [
      await openServer(),
      await openServer(),
      new AbortController(),
    ]
    const [second, onSecond] = [await serve(), vi.fn()]
    second.server.on('connection', onSecond)
    const token = await newToken({ role: 'manager' })
    await expect(join({ url: [url, second.url], token })).rejects.toThrowCode('TOKEN_WRONG_ROLE')
    expect(onSecond).not.toHaveBeenCalled()
    const waiting = { onRenewalFailed: (error: Error) => stop.abort(error), signal: stop.signal }
    await expect(join({ url: [foreign.url, DOWN], ...waiting })).rejects.toThrowCode('MANAGER_UNREACHABLE')
  })

  /** Asks a list whose first server answers so, and then the servers that `others` names. */
  async function askAfter(status: number, code: string, others: 'healthy' | 'down' | 'none') {
    const { me } = await openServer()
    const asked = vi.fn<RequestListener>((_, response) => response.writeHead(status).end(JSON.stringify({ code })))
    const url = await otherServer(me, asked)
    const healthy = await otherServer(me, (_request, response) => response.end('answer'))
    const servers = openServerList({ healthy: [url, healthy], down: [DOWN, url], none: [url] }[others])
    const via = { ...me.clientOptions(), signal: NEVER }
    const ask = async () => await servers(async (server) => await sendMessage(server, 'secrets', {}, via), NEVER)
    return { ask, asked }
  }

  it.each(['PEER_EXPIRED', 'PEER_ISSUER_UNFIT', 'PEER_NOT_YET_VALID', 'RECOVERY_CHALLENGE_EXPIRED'])(
    'leaves a server that refuses with %s, because its clock may be wrong',
    async (code) => {
      const { ask, asked } = await askAfter(403, code, 'healthy')
      expect([await ask(), await ask(), asked.mock.calls.length]).toEqual(['answer', 'answer', 1])
      const message: unknown = expect.stringContaining('check the clocks')
      await expect((await askAfter(403, code, 'none')).ask()).rejects.toMatchObject({ code, message })
    },
  )

  it.each(['PEER_EVICTED', 'NODE_EVICTED'])('asks no second server after %s', async (code) => {
    await expect((await askAfter(403, code, 'healthy')).ask()).rejects.toThrowCode('NODE_EVICTED')
  })

  it('names the server that has answered before the one that is down', async () => {
    await expect((await askAfter(403, 'PEER_EXPIRED', 'down')).ask()).rejects.toMatchObject({
      code: 'MANAGER_UNREACHABLE',
      message: expect.stringMatching(/check the clocks.*ECONNREFUSED/) as string,
      cause: { code: 'PEER_EXPIRED' },
    })
    await expect((await askAfter(503, '', 'down')).ask()).rejects.toThrow('the status 503')
  })

  it('leaves a server that has used up the time of a request', async () => {
    const [servers, asked, late] = [openServerList(['https://a', 'https://b']), [] as string[], new AbortController()]
    const attempt = async ({ origin }: { readonly origin: string }): Promise<string> => {
      asked.push(origin)
      if (origin === 'https://b') return await Promise.resolve('answer')
      late.abort()
      throw new Error('late')
    }
    await expect(servers(attempt, late.signal)).rejects.toThrow('late')
    expect([await servers(attempt, NEVER), asked]).toEqual(['answer', ['https://a', 'https://b']])
  })

  it('gives a silent address ten seconds for its handshake, unless it is the only one', async () => {
    const agent = Object.assign(new Agent(), { createConnection: () => connectTls({ socket: duplexPair()[0] }) })
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    onTestFinished(() => void vi.useRealTimers())
    const failure = sendMessage(listed(DOWN), 'trust', {}, { agent, signal: NEVER }).catch((error: unknown) => error)
    const stop = new AbortController()
    const only = sendMessage({ origin: DOWN, hasOthers: false }, 'trust', {}, { agent, signal: stop.signal })
    await vi.advanceTimersByTimeAsync(10_000)
    stop.abort()
    await expect(only).rejects.toMatchObject({ cause: { name: 'AbortError' } })
    expect(await failure).toMatchObject({ code: 'MANAGER_UNREACHABLE', cause: { message: 'no handshake' } })
  })
})

describe('an expired worker with url and a valid token', () => {
  it('keeps its id through an outage of the route for renewals', async () => {
    const { me, server, own, nodeId, join, tokens } = await withExpiredWorker()
    const failures: Error[] = []
    const paths: unknown[] = []
    const url = await otherServer(me, (request, response) => {
      paths.push(request.url)
      if (failures.length === 0) response.writeHead(503).end()
      else server.emit('request', request, response)
    })
    const worker = await join({ store: own, url, onRenewalFailed: (error) => void failures.push(error) })
    expect([worker.nodeId, worker.expiresAt > Date.now(), tokens.list()[0]?.state]).toEqual([nodeId, true, 'live'])
    expect(failures).toMatchObject([{ code: 'IDENTITY_EXPIRED', cause: { code: 'MANAGER_UNREACHABLE' } }])
    expect(paths.slice(0, 2)).toEqual([`${V1}renew`, `${V1}renew`])
  })

  it('keeps its id if a man in the middle answers only its renewal', async () => {
    const [{ server, own, nodeId, join }, foreign] = [await withExpiredWorker(), await openServer()]
    let count = 0
    const connect = (): ReturnType<typeof duplexPair>[0] => {
      const [near, far] = duplexPair()
      ;(count++ === 0 ? foreign.server : server).accept(far)
      return near
    }
    await expect(join({ store: own, connect })).rejects.toMatchObject({ cause: { code: 'PEER_UNTRUSTED' } })
    expect((await join({ store: own, connect })).nodeId).toBe(nodeId)
  })

  it.each(['an eviction', 'a root rotation'])('joins with a new id after %s', async (cause) => {
    const [{ ca, own, nodeId, join }, warnings] = [await withExpiredWorker(), watchWarnings()]
    // A rotation waits for a node that may still return. After it, the machine trusts no server, and gets no refusal.
    await ca.evict(nodeId)
    if (cause === 'a root rotation') await ca.rotateRoot()
    await until('the end of a rotation', () => ca.nextRoot === null)
    const worker = await join({ store: own })
    expect(warnings()).toEqual([
      `the certificate of ${nodeId} had expired, so the machine has joined as ${worker.nodeId}`,
    ])
  })
})
