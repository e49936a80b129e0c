import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { request } from 'node:https'
import { connect, type Socket } from 'node:net'
import { type Duplex, duplexPair } from 'node:stream'
import { text } from 'node:stream/consumers'
import { connect as connectTls } from 'node:tls'
import { createManualClock, type IdentityServer, openIdentity } from 'leastwise/identity/node'
import { receiveSecrets } from 'leastwise/secrets/node'
import { describe, expect, it, vi } from 'vitest'
import { until } from '../../support/until.ts'
import { closedAtEnd, listen, machineOptions, newCsr, newGrant, testMachine, wrong } from '../machine/support.ts'
import { ANONYMOUS, call, DOWN, dial, openServer, send, V1, watchWarnings } from './support.ts'

/** The option `connect` for a server in this process. */
const streamsTo = (server: () => IdentityServer, address?: string) => (): Duplex => {
  const [near, far] = duplexPair()
  server().accept(
    far.once('close', () => near.destroy()),
    { address },
  )
  return near
}

describe('serveHttps', () => {
  it('joins a worker with its zone, renews it, and gives the host all other paths', async () => {
    const { ca, url, join, newToken } = await openServer()
    const worker = await join({ token: await newToken({ zone: 'pay' }) })
    const first = worker.certificate
    await worker.renewNow()
    expect([worker.role, worker.zone, worker.certificate === first]).toEqual(['worker', 'pay', false])
    expect(await ca.node(worker.nodeId)).toMatchObject({ expiresAt: worker.expiresAt })
    for (const path of ['/join', '/.leastwise', '/v1/trust'])
      expect(await send(url + path, worker.clientOptions())).toEqual([200, 'host'])
    for (const path of ['/.leastwise/v2/join', `${V1}other`, `${V1}trust?a`, `${V1}constructor`])
      expect(await send(url + path, worker.clientOptions())).toEqual([403, '{"code":"ROUTE_UNKNOWN"}'])
  })

  it('takes only a POST of a JSON object with a length of up to 16 KiB, and ignores unknown fields', async () => {
    const { ca, url } = await openServer()
    const padded = (length: number): string => JSON.stringify({ later: true }).padEnd(length)
    expect(await call(url, 'trust', ANONYMOUS, padded(16_384))).toEqual({ trustBundle: ca.trustBundle })
    const malformed = { code: 'REQUEST_MALFORMED' }
    for (const body of [padded(16_385), '', '{', 'null', '[]', '7', '"text"'])
      expect(await call(url, 'trust', ANONYMOUS, body)).toEqual(malformed)
    for (const options of [{ method: 'PUT' }, { headers: { 'transfer-encoding': 'chunked' } }])
      expect(await call(url, 'trust', { ...ANONYMOUS, ...options })).toEqual(malformed)
    for (const body of [{}, { csr: 1, token: '' }, { csr: '', token: [] }])
      expect(await call(url, 'join', ANONYMOUS, body)).toEqual(malformed)
  })

  it('counts no use of a token for a request that the CA would refuse', async () => {
    const { url, newToken, join } = await openServer()
    const [token, csr] = [await newToken(), await newCsr()]
    const der = Buffer.from(csr.replaceAll(/-----.*-----/g, ''), 'base64')
    der[der.length - 1] = (der.at(-1) ?? 0) ^ 1
    const forged = `-----BEGIN CERTIFICATE REQUEST-----\n${der.toString('base64')}\n-----END CERTIFICATE REQUEST-----\n`
    expect(await call(url, 'join', ANONYMOUS, { token, csr: '' })).toEqual({ code: 'CSR_MALFORMED' })
    expect(await call(url, 'join', ANONYMOUS, { token, csr: forged })).toEqual({ code: 'CSR_SIGNATURE_INVALID' })
    expect((await join({ token })).role).toBe('worker')
  })

  it('answers a failure of the host with 503 and no detail, and warns once a minute', async () => {
    const [clock, warnings] = [createManualClock(), watchWarnings()]
    const { serve } = await openServer({ clock })
    const failure = Object.assign(new Error('the database is down'), { code: 'REQUEST_TIMEOUT' })
    const { url } = await serve({ tokens: { redeem: async () => await Promise.reject(failure) } })
    const body = { csr: await newCsr(), token: '' }
    for (const ms of [0, 59_999, 1]) {
      await clock.advance(ms)
      expect(await send(`${url}${V1}join`, ANONYMOUS, body)).toEqual([503, '{}'])
    }
    expect(warnings()).toEqual(Array(2).fill('serveHttps cannot answer: the database is down'))
  })

  it('serves the members of a worker, and none of the routes of a CA', async () => {
    const { me, join } = await openServer()
    const worker = await join()
    const url = await listen(worker.serveHttps({}, (_request, response) => response.end('worker')))
    const client = me.clientOptions({ nodeId: worker.nodeId })
    await until('the first list', async () => (await send(url, client))[1] === 'worker')
    expect(await call(url, 'trust', client)).toEqual({ code: 'ROUTE_UNKNOWN' })
    expect(await send(url, ANONYMOUS)).toEqual([403, '{"code":"PEER_UNKNOWN"}'])
  })

  it('answers a member itself if the host has no listener, and for an upgrade on a reserved path', async () => {
    const { me, server, url } = await openServer()
    expect(await send(`${await listen(me.serveHttps())}/jobs`, me.clientOptions())).toEqual([
      403,
      '{"code":"ROUTE_UNKNOWN"}',
    ])
    const onUpgrade = vi.fn()
    server.on('upgrade', onUpgrade)
    const headers = { connection: 'upgrade', upgrade: 'websocket' }
    const upgrade = { ...me.clientOptions(), method: 'GET', headers }
    expect(await call(url, 'trust', upgrade, '')).toEqual({ code: 'ROUTE_UNKNOWN' })
    expect(onUpgrade).not.toHaveBeenCalled()
  })

  it('refuses wrong arguments', async () => {
    const [{ me, tokens, secrets, server, join }, other] = [await openServer(), await openServer()]
    const worker = await join()
    expect(() => worker.serveHttps({ tokens })).toThrow(/opened with ca/)
    expect(() => me.serveHttps({ tokens: wrong({}) })).toThrow(/tokens.redeem/)
    for (const each of [{ ...secrets }, other.secrets])
      expect(() => me.serveHttps({ secrets: each })).toThrow(/result of openSecrets/)
    expect(() => me.serveHttps(wrong({ token: tokens }))).toThrow(/no option "token"/)
    expect(() => me.serveHttps({}, wrong('listener'))).toThrow(/listener/)
    expect(() => server.accept(wrong({}))).toThrow(/not a stream/)
    expect(() => server.accept(duplexPair()[0], wrong({ address: 7 }))).toThrow(/address/)
  })

  it('sends an unchanged list once an hour, and one more eviction in under 2 KB', async () => {
    const clock = createManualClock()
    const { ca, url } = await openServer({ clock })
    await Promise.all(Array.from({ length: 60 }, async () => await ca.evict(newGrant().nodeId)))
    const worker = closedAtEnd(await openIdentity(machineOptions(ca)))
    const ask = async (held?: unknown) => await call(url, 'evictions', worker.clientOptions(), { held })
    const whole = await ask(7)
    expect(whole['evictions']?.length).toBeGreaterThan(2500)
    await worker.updateEvictions(whole['evictions'] ?? '')
    expect(await ask(whole['held'])).toEqual({ held: whole['held'] })

    const stolen = await testMachine(ca)
    await stolen.updateEvictions(whole['evictions'] ?? '')
    await ca.evict(stolen.nodeId)
    const next = await ask(whole['held'])
    expect(JSON.stringify(next).length).toBeLessThan(2000)
    await worker.updateEvictions(next['evictions'] ?? '')
    const own = await listen(worker.serveHttps())
    expect((await send(own, stolen.clientOptions({ role: 'worker' })))[1]).toBe('{"code":"PEER_EVICTED"}')
    await clock.advance(3_600_000)
    expect((await ask(next['held']))['evictions']?.length).toBeLessThan(1000)
  })

  it('ends a kept connection after a response, when it has renewed its own certificate', async () => {
    const { me, url, join } = await openServer()
    const worker = await join()
    const connection = async (): Promise<unknown> => {
      const sent = request(`${url}${V1}trust`, { ...worker.clientOptions(), method: 'POST' })
      sent.on('error', () => undefined).end('{}')
      const [response] = (await once(sent, 'response')) as [IncomingMessage]
      await text(response)
      return response.headers.connection
    }
    expect(await connection()).toBe('keep-alive')
    await me.renewNow()
    await until('the end of the connection', async () => (await connection()) === 'close')
  })

  it("closes although a member keeps calling the host's route on one connection", async () => {
    const { me, server, url } = await openServer()
    const closed = once(server, 'close')
    server.prependOnceListener('request', () => server.close())
    const sendHeartbeat = async () => await send(`${url}/heartbeat`, me.clientOptions())
    expect(await sendHeartbeat()).toEqual([200, 'host'])
    expect(await sendHeartbeat()).toEqual([200, 'host'])
    await expect(sendHeartbeat()).rejects.toThrow()
    await closed
  })

  it('serves a member whose handshake has begun at its close, and cuts a client that begins none', async () => {
    const { me, server, url } = await openServer()
    const silent = connect(Number(new URL(url).port), '127.0.0.1').resume()
    await once(server, 'connection')
    const ends = [once(server, 'close'), once(silent, 'close')]
    server.once('connection', () => server.close())
    expect(await send(`${url}/order`, me.clientOptions())).toEqual([200, 'host'])
    await Promise.all(ends)
  })

  it('cuts a member that ends its handshake after the close and stays silent, but waits for a slow response', async () => {
    const { me } = await openServer()
    const server = me.serveHttps({}, () => undefined)
    const port = Number(new URL(await listen(server)).port)
    const arrive = async (): Promise<Socket> => {
      const socket = connect(port, '127.0.0.1')
      await Promise.all([once(server, 'connection'), once(socket, 'connect')])
      return socket
    }
    const { cert, key } = me.serverOptions()
    const asMember = (socket: Socket) => connectTls({ socket, cert, key, rejectUnauthorized: false })
    const [first, second] = [await arrive(), await arrive()]
    const closed = once(server.close(), 'close')

    const busy = asMember(first)
    busy.write('GET /order HTTP/1.1\r\nhost: server\r\n\r\n')
    const [, response] = (await once(server, 'request')) as [IncomingMessage, ServerResponse]
    await once(asMember(second).resume(), 'close')
    response.end('done')
    expect(await text(busy)).toMatch(/^HTTP\/1.1 200 .*done$/s)
    await closed
  })

  it('closes while a worker waits for tasks and a client is silent, and can listen again', async () => {
    const { secrets, server, url, join } = await openServer()
    const worker = await join()
    const { held } = await call(url, 'secrets', worker.clientOptions())
    const waiting = call(url, 'secrets', worker.clientOptions(), { after: held })
    const silent = (await dial(url)).resume()
    // This response comes after the server has read the request before it.
    await call(url, 'trust', ANONYMOUS)
    await Promise.all([once(silent, 'close'), new Promise((resolve) => server.close(resolve))])
    expect(await waiting).toMatchObject({ held })

    const again = await listen(server)
    await secrets.put('card', 'otter')
    await secrets.grant({ taskId: 'bill', nodeId: worker.nodeId, files: { key: 'card' } })
    expect((await call(again, 'secrets', worker.clientOptions(), { after: held }))['set']).toContain('bill')
    expect((await join({ url: DOWN, connect: streamsTo(() => server) })).role).toBe('worker')
  })
})

describe('connect and accept', () => {
  it('carry the join, the renewal, the tasks and the requests of the host, without a port', async () => {
    const { me, tokens, secrets, join } = await openServer()
    const onListening = vi.fn()
    const serve = (): IdentityServer =>
      me
        .serveHttps({ tokens, secrets }, ({ socket }, response) => response.end(socket.remoteAddress))
        .on('listening', onListening)
    let server = serve()
    const worker = await join({ url: DOWN, connect: streamsTo(() => server, '10.0.0.7') })
    await worker.renewNow()
    expect(await send(DOWN, worker.clientOptions())).toEqual([200, '10.0.0.7'])

    const [stop, runs] = [new AbortController(), [] as string[]]
    const run = ({ taskId }: { readonly taskId: string }): number => runs.push(taskId)
    const ended = receiveSecrets({ identity: worker, run, signal: stop.signal, onError: () => undefined })
    await secrets.put('card', 'otter')
    for (const taskId of ['first', 'second']) {
      await secrets.grant({ taskId, nodeId: worker.nodeId, files: { key: 'card' } })
      await until('the release', async () => (await secrets.list())[0]?.users.length === 0)
      expect(await new Promise((resolve) => server.close(resolve))).toBeUndefined()
      server = serve()
    }
    stop.abort()
    expect([await ended, runs, onListening.mock.calls]).toEqual(['stopped', ['first', 'second'], []])
  })

  it.each([
    ['throws', async (): Promise<never> => await Promise.reject(new Error('no route')), /has failed/],
    ['returns no stream', (): never => wrong({}), /no stream/],
    ['returns a stream that ends', (): Duplex => duplexPair()[0].destroy(), /without an answer/],
  ])('name the cause if connect %s', async (_title, connect, message) => {
    const [{ join }, stop] = [await openServer(), new AbortController()]
    const onRenewalFailed = (error: Error): void => stop.abort(error)
    await expect(join({ connect, onRenewalFailed, signal: stop.signal })).rejects.toThrow(message)
    expect(stop.signal.reason).toMatchObject({ code: 'MANAGER_UNREACHABLE', retryable: true })
  })
})
