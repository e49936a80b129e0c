// The five attackers against `serveHttps` and `url`, each from the first packet to its aim.
import { execFileSync } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type RequestOptions, request } from 'node:https'
import { type AddressInfo, connect as connectTcp, createServer as createTcpServer } from 'node:net'
import { text } from 'node:stream/consumers'
import { createManualClock, type Identity, memoryStore } from 'leastwise/identity/node'
import { describe, expect, it, onTestFinished } from 'vitest'
import { until } from '../../support/until.ts'
import { newKey } from '../machine/host.ts'
import { listen, newCsr, newGrant, testMachine } from '../machine/support.ts'
import { ANONYMOUS, call, dial, openServer, send, V1, watchWarnings } from './support.ts'

const EVENTS = ['upgrade', 'connect', 'checkContinue', 'checkExpectation']
const UPGRADE = { connection: 'upgrade', upgrade: 'websocket' }
/** A request for each event of Node, and paths that look like those of the protocol. */
const KINDS: readonly RequestOptions[] = [
  {},
  { path: '/jobs/../.leastwise/v1/trust' },
  { path: '//.leastwise/v1/trust' },
  { headers: UPGRADE },
  { method: 'CONNECT', path: 'a:1' },
  { headers: { expect: '100-continue' } },
  { headers: { expect: 'more' } },
]

/** A server with a granted secret. `countReached` sends each kind of request, and counts those that the host sees. */
async function openTarget() {
  const world = await openServer()
  const { secrets, server, url, reached, join, newToken } = world
  const victim = await join({ token: await newToken({ zone: 'pay' }) })
  await secrets.put('card', 'otter', { zones: ['pay'] })
  await secrets.grant({ taskId: 'bill', nodeId: victim.nodeId, files: { key: 'card' } })
  for (const event of EVENTS)
    server.on(event, ({ socket }: { readonly socket: { readonly destroy: () => void } }) => {
      reached.push(event)
      socket.destroy()
    })
  const countReached = async (client: RequestOptions): Promise<number> => {
    reached.length = 0
    for (const kind of KINDS)
      await new Promise((done) => {
        const sent = request(url, { ...client, ...kind }, (response) => response.resume().on('close', done))
        sent.on('connect', done).on('error', done).end()
      })
    return reached.length
  }
  /** Returns the codes of the routes for members. */
  const refusalsOf = async (client: RequestOptions): Promise<unknown[]> => {
    const body = { csr: await newCsr(), nodeId: victim.nodeId }
    const codes = ['renew', 'evictions', 'secrets'].map(async (route) => (await call(url, route, client, body))['code'])
    return [...new Set(await Promise.all(codes))]
  }
  return { ...world, victim, countReached, refusalsOf }
}

/** A server that repeats the public root with this certificate, and notes each request. */
async function poseAs(identity: Identity, trustBundle: string): Promise<{ url: string; seen: string[] }> {
  const seen: string[] = []
  const server = createServer(identity.serverOptions({ anonymous: true }), (incoming, response) => {
    void text(incoming).then((body) => {
      seen.push(`${incoming.url} ${body}`)
      response.end(JSON.stringify({ trustBundle }))
    })
  })
  return { url: await listen(server), seen }
}

describe('an external attacker at serveHttps', () => {
  it('reaches no listener of the host and no route for members', async () => {
    const { victim, countReached, refusalsOf } = await openTarget()
    expect([await countReached(ANONYMOUS), await refusalsOf(ANONYMOUS)]).toEqual([0, ['PEER_UNKNOWN']])
    expect(await countReached(victim.clientOptions())).toBe(KINDS.length)
  })

  it('gets no certificate for a guessed token', async () => {
    const { ca, url, newToken } = await openServer()
    const guessed = (await newToken()).replace(/-\w+$/, `-${'1'.repeat(25)}`)
    expect(await call(url, 'join', ANONYMOUS, { csr: await newCsr(), token: guessed })).toEqual({
      code: 'TOKEN_UNKNOWN',
    })
    expect(await ca.nodes()).toHaveLength(1)
  })

  it('gets one request for each handshake, also if it sends several at once', async () => {
    const { url, tokens, newToken } = await openServer()
    const post = async (): Promise<string> => {
      const body = JSON.stringify({ csr: await newCsr(), token: await newToken() })
      return `POST ${V1}join HTTP/1.1\r\nhost: a\r\ncontent-length: ${body.length}\r\n\r\n${body}`
    }
    const socket = await dial(url)
    socket.write((await post()) + (await post()))
    expect((await text(socket)).match(/HTTP\/1.1 \d+/g)).toEqual(['HTTP/1.1 200'])
    expect(tokens.list().map(({ state }) => state)).toEqual(['exhausted', 'live'])
  })
})

describe('an internal attacker at serveHttps', () => {
  it("gets nowhere with the certificate of another CA that has a member's id", async () => {
    const [{ victim, countReached, refusalsOf }, foreign] = [await openTarget(), await openServer()]
    const { key, csr } = await newKey()
    const client = { ...ANONYMOUS, key, cert: await foreign.ca.sign(csr, { nodeId: victim.nodeId, role: 'manager' }) }
    expect([await countReached(client), await refusalsOf(client)]).toEqual([0, ['PEER_UNTRUSTED']])
  })

  it('causes no warning of an outage with a certificate that the package cannot read', async () => {
    const [{ url }, warnings] = [await openServer(), watchWarnings()]
    const args = '-x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -sha1 -nodes -keyout - -subj /CN=a'.split(' ')
    const pem = execFileSync('openssl', ['req', ...args], { stdio: ['ignore', 'pipe', 'ignore'] })
    const client = { ...ANONYMOUS, key: pem, cert: pem, ciphers: 'DEFAULT@SECLEVEL=0' }
    expect([await send(url, client), warnings()]).toEqual([[403, '{"code":"PEER_UNTRUSTED"}'], []])
  })

  it("cannot use a token again, and gets no manager's certificate for a leaked token", async () => {
    const { ca, url, join, newToken } = await openServer()
    const token = await newToken()
    await join({ token })
    const csr = await newCsr()
    expect(await call(url, 'join', ANONYMOUS, { csr, token })).toEqual({ code: 'TOKEN_EXHAUSTED' })
    const leaked = await newToken({ role: 'manager' })
    expect(await call(url, 'join', ANONYMOUS, { csr, token: leaked })).toEqual({ code: 'TOKEN_WRONG_ROLE' })
    expect(await ca.nodes()).toHaveLength(2)
  })
})

describe('a man in the middle of url', () => {
  it('gets no token with a root of its own, or with the right root and its own certificate', async () => {
    const [{ ca, join }, foreign] = [await openServer(), await openServer()]
    for (const [root, code] of [
      [foreign.ca.trustBundle, 'CA_DIGEST_MISMATCH'],
      [ca.trustBundle, 'PEER_UNTRUSTED'],
    ] as const) {
      const { url, seen } = await poseAs(foreign.me, root)
      await expect(join({ url })).rejects.toThrowCode(code)
      expect(seen).toEqual([`${V1}trust {}`])
    }
  })

  it('reads nothing in the bytes that it forwards, and changes nothing by a replay', async () => {
    const { ca, secrets, url, join, newToken } = await openServer()
    const [port, recordings, all] = [Number(new URL(url).port), [] as Buffer[][], [] as Buffer[]]
    const proxy = createTcpServer((near) => {
      const [far, sent] = [connectTcp(port, '127.0.0.1'), [] as Buffer[]]
      recordings.push(sent)
      near.on('data', (part: Buffer) => sent.push(part))
      for (const side of [near, far]) side.on('data', (part: Buffer) => all.push(part)).on('error', () => undefined)
      near.pipe(far).pipe(near)
    })
    await once(proxy.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => void proxy.close())
    const through = `https://127.0.0.1:${(proxy.address() as AddressInfo).port}`
    const worker = await join({ url: through, token: await newToken({ uses: 9 }) })
    await secrets.put('card', 'otter')
    await secrets.grant({ taskId: 'billing', nodeId: worker.nodeId, files: { key: 'card' } })
    expect((await call(through, 'secrets', worker.clientOptions()))['set']).toContain('billing')
    expect(Buffer.concat(all).toString('latin1')).not.toMatch(/SWMTKN|billing|leastwise/)

    const before = await ca.nodes()
    for (const sent of recordings)
      await new Promise((done) => {
        connectTcp(port, '127.0.0.1').on('error', done).on('close', done).resume().end(Buffer.concat(sent))
      })
    expect(await ca.nodes()).toEqual(before)
  })
})

describe('a malicious worker at serveHttps', () => {
  it("gets no other node's secret, id, role or zone, and ends no other node's task", async () => {
    const { ca, secrets, url, victim, join } = await openTarget()
    const [thief, { csr }] = [await join(), await newKey()]
    const claims = { nodeId: victim.nodeId, role: 'manager', zone: 'pay' }
    expect((await call(url, 'secrets', thief.clientOptions(), claims))['set']).not.toContain('bill')
    const grantIds = (await call(url, 'secrets', victim.clientOptions()))['set']?.match(/[\w-]+/g)
    await call(url, 'secrets', thief.clientOptions(), { ...claims, ended: grantIds })
    expect((await secrets.list())[0]?.users).toHaveLength(1)
    const { certificate = '' } = await call(url, 'renew', thief.clientOptions(), { ...claims, csr })
    expect(new X509Certificate(certificate).subject).toMatch(new RegExp(`OU=swarm-worker\\nCN=${thief.nodeId}`))
    expect(await ca.node(thief.nodeId)).not.toHaveProperty('zone')
  })

  it('cannot pose as the server, or get a member refused by a report', async () => {
    const [{ ca, url, victim, join, countReached }, warnings] = [await openTarget(), watchWarnings()]
    const thief = await join()
    const posing = await poseAs(thief, ca.trustBundle)
    await expect(join({ url: posing.url })).rejects.toThrowCode('PEER_UNTRUSTED')
    expect(posing.seen).toEqual([`${V1}trust {}`])
    for (const lost of [[victim.nodeId], [newGrant().nodeId]])
      await call(url, 'evictions', thief.clientOptions(), { lost })
    expect(warnings()).toEqual([expect.stringContaining(`the node ${thief.nodeId} reports`)])
    expect(await countReached(victim.clientOptions())).toBe(KINDS.length)
  })

  it('loses its waiting request and each route with its eviction', async () => {
    const { ca, secrets, url, victim, countReached, refusalsOf } = await openTarget()
    const { held } = await call(url, 'secrets', victim.clientOptions())
    const waiting = call(url, 'secrets', victim.clientOptions(), { after: held }).catch(() => ({}))
    await ca.evict(victim.nodeId)
    await secrets.put('card', 'heron')
    expect(await waiting).not.toHaveProperty('set')
    const client = victim.clientOptions()
    expect([await countReached(client), await refusalsOf(client)]).toEqual([0, ['PEER_EVICTED']])
  })
})

describe('a malicious manager without the CA, in the list of url', () => {
  it('can neither change the certificate or the evictions of a worker, nor stay its server after an eviction', async () => {
    const [{ ca, url, join }, foreign, warnings] = [await openServer(), await openServer(), watchWarnings()]
    const [store, clock, traitor] = [memoryStore(), createManualClock(), await testMachine(ca, 'manager')]
    await (await join({ store })).close()
    const paths: unknown[] = []
    const server = createServer(traitor.serverOptions(), (incoming, response) => {
      paths.push(incoming.url)
      void text(incoming).then(async (body) => {
        const { csr } = JSON.parse(body) as { readonly csr?: string }
        const certificate = csr === undefined ? '' : await foreign.ca.sign(csr, newGrant('manager'))
        response.end(JSON.stringify({ certificate, held: 'a', evictions: await foreign.ca.evictions() }))
      })
    })
    const worker = await join({ store, clock, url: [await listen(server), url], onRenewalFailed: () => undefined })
    const first = worker.certificate
    await until('the refusal of the list', () => warnings().some((message) => message.includes('evictions')))
    await worker.renewNow().catch(() => undefined)
    expect([worker.certificate === first, worker.role, worker.trustBundle]).toEqual([true, 'worker', ca.trustBundle])

    await ca.evict(traitor.nodeId)
    await worker.updateEvictions(await ca.evictions())
    paths.length = 0
    await worker.renewNow()
    expect([worker.certificate === first, worker.isEvicted, paths]).toEqual([false, false, []])
  })
})
