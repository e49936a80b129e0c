import { once } from 'node:events'
import { type ClientHttp2Session, type ClientHttp2Stream, constants } from 'node:http2'
import { clientContextOptions, systemClock, systemRandom } from 'leastwise/identity/node/parts'
import type { NodeCredentials } from 'leastwise/swarm'
import { joinCluster } from 'leastwise/swarm/node'
import { describe, expect, it } from 'vitest'
import { MAX_CONNECTIONS_PER_NODE } from '../../../../packages/swarm/src/node/server/connected-peers.ts'
import { createPeerQuotas } from '../../../../packages/swarm/src/node/server/peer-quotas.ts'
import { MAX_REQUEST_BYTES } from '../../../../packages/swarm/src/wire/limits.ts'
import { field, openCall, rawCall, rawHttp2, rawTls } from '../../../support/swarm-raw.ts'
import { startManager } from '../../../support/swarm-server.ts'

const tlsOf = ({ privateKey, certificateChain, trustBundle }: NodeCredentials) =>
  clientContextOptions({ privateKey, certificateChain, trustBundle: Buffer.from(trustBundle).toString() })
const STRANGER = { ALPNProtocols: ['h2'] }
const sessionIdOf = (first: Uint8Array): Uint8Array => first.subarray(0, 2 + (first[1] ?? 0))

/** A message that says how long it is, and never ends. */
function unfinished(bytes: number): Uint8Array {
  const head = Buffer.alloc(5 + Math.min(bytes, 8192) - 1)
  head.writeUInt32BE(bytes, 1)
  return head
}

describe('the resource quota of a peer', () => {
  it('each anonymous connection has its own small quota', () => {
    const shares = createPeerQuotas(64)
    const [one, other] = [shares.enter(null), shares.enter(null)]
    expect(one.hold(18_432)).toBe(true)
    expect(one.hold(1)).toBe(false)
    expect(other.hold(1)).toBe(true)
    one.release(18_432)
    expect(one.hold(1)).toBe(true)
    expect(Array.from({ length: 5 }, () => one.begin())).toEqual([...Array.from({ length: 4 }, () => true), false])
    one.end()
    expect(one.begin()).toBe(true)
  })

  it('all connections of a node share one quota, until the last connection closes', () => {
    const shares = createPeerQuotas(2)
    const [one, other, neighbour] = [shares.enter('a'), shares.enter('a'), shares.enter('b')]
    expect([one.hold(MAX_REQUEST_BYTES), other.hold(MAX_REQUEST_BYTES), one.hold(1)]).toEqual([true, true, false])
    expect([one.begin(), other.begin(), other.begin(), neighbour.begin()]).toEqual([true, true, false, true])
    shares.leave('a')
    expect(shares.enter('a').hold(1)).toBe(false)
    shares.leave('a')
    shares.leave('a')
    expect(shares.enter('a').hold(1)).toBe(true)
  })
})

/** Begins a request for a certificate, and does not end it. */
function ask(session: ClientHttp2Session, body: Uint8Array): ClientHttp2Stream {
  const stream = session.request({
    [constants.HTTP2_HEADER_METHOD]: 'POST',
    [constants.HTTP2_HEADER_PATH]: '/docker.swarmkit.v1.NodeCA/IssueNodeCertificate',
    'content-type': 'application/grpc',
    te: 'trailers',
  })
  stream.on('error', () => undefined)
  stream.resume().write(body)
  return stream
}

describe('a server with anonymous clients', () => {
  it('allows four concurrent requests per connection, and any number of sequential requests', async () => {
    const { port } = await startManager()
    const session = await rawHttp2(port, STRANGER)
    const open = Array.from({ length: 4 }, () => ask(session, unfinished(100)))
    const refused = ask(session, unfinished(100))
    await new Promise((resolve) => refused.once('close', resolve))
    expect(refused.rstCode).toBe(constants.NGHTTP2_REFUSED_STREAM)
    expect(open.map(({ closed }) => closed)).toEqual([false, false, false, false])
    // In a turn of its own: amidst what the server sent, resets would never come back from Node.
    await new Promise((resolve) => setImmediate(resolve))
    for (const stream of open) stream.close()
    for (let request = 0; request < 4; request += 1) {
      await expect
        .poll(async () => await rawCall(session, 'NodeCA/IssueNodeCertificate', field(2, new Uint8Array(9000))), {
          timeout: 20_000,
        })
        .toMatchObject({ code: 'JOIN_TOKEN_REJECTED' })
    }
  })

  it('refuses oversized requests before they have fully arrived, and still lets a node join', async () => {
    const { address, port, workerToken, manager } = await startManager()
    const session = await rawHttp2(port, STRANGER)
    const calls = Array.from({ length: 60 }, () => {
      const stream = ask(session, unfinished(MAX_REQUEST_BYTES))
      return new Promise((resolve) => stream.once('close', resolve))
    })
    await Promise.all(calls)
    expect(session.closed).toBe(false)
    const signal = AbortSignal.timeout(60_000)
    await joinCluster({ addresses: [address], token: workerToken, clock: systemClock, random: systemRandom, signal })
    expect(manager.calls.enroll).toBe(1)
  })
})

describe('a server with connected nodes', () => {
  it('the per-address limit for anonymous connections does not apply to nodes', async () => {
    const { port, member, server } = await startManager({ limits: { maxConnectionsPerAddress: 2 } })
    for (let node = 0; node < 5; node += 1) {
      const session = await rawHttp2(port, tlsOf(await member()))
      expect(await rawCall(session, 'CA/GetRootCACertificate')).toMatchObject({ grpcStatus: 0 })
    }
    expect(server.sessions()).toHaveLength(5)
  })

  it('limits the connections of one node without affecting other nodes', async () => {
    const { port, member, server } = await startManager({ limits: { maxConnections: MAX_CONNECTIONS_PER_NODE + 2 } })
    const greedy = tlsOf(await member())
    const first = await rawTls(port, greedy)
    const ended = once(first.resume(), 'close')
    for (let connection = 0; connection < MAX_CONNECTIONS_PER_NODE; connection += 1) await rawHttp2(port, greedy)
    await ended
    const other = await rawHttp2(port, tlsOf(await member()))
    expect(await rawCall(other, 'CA/GetRootCACertificate')).toMatchObject({ grpcStatus: 0 })
    expect(server.sessions()).toHaveLength(MAX_CONNECTIONS_PER_NODE + 1)
  })

  it("sends assignments only to a node's newest stream, even if the node has stopped reading the older stream", async () => {
    const { port, member, manager } = await startManager({ periodMs: 60_000 })
    const tls = tlsOf(await member())
    const session = await rawHttp2(port, tls)
    const registered = openCall(session, 'Dispatcher/Session', new Uint8Array())
    const id = sessionIdOf(await registered.first)
    const large = { id: 's', name: 's', labels: {}, value: new Uint8Array(400_000) }
    manager.work.set([
      {
        kind: 'complete',
        appliesTo: '',
        resultsIn: '1',
        changes: [{ action: 'update', item: { kind: 'secret', secret: large } }],
      },
    ])
    const deaf = await rawHttp2(port, { ...tls })
    deaf.settings({ initialWindowSize: 0 })
    const unread = openCall(deaf, 'Dispatcher/Assignments', id)
    await expect.poll(() => manager.openStreams(), { timeout: 20_000 }).toBe(1)
    const read = openCall(session, 'Dispatcher/Assignments', id)
    expect((await read.first).length).toBeGreaterThan(400_000)
    await unread.answer
    await expect.poll(() => manager.openStreams(), { timeout: 20_000 }).toBe(1)
    const last = openCall(session, 'Dispatcher/Assignments', id)
    expect((await read.answer).code).toBe('SESSION_REPLACED')
    last.stream.close()
    registered.stream.close()
  })
})
