import { once } from 'node:events'
import { type AddressInfo, connect, type Socket } from 'node:net'
import { createServer } from 'node:tls'
import { serverContextOptions } from 'leastwise/identity/node/parts'
import { describe, expect, it, onTestFinished } from 'vitest'
import { block, frame } from '../../../../test/support/broken-frames.ts'
import { until } from '../../../../test/support/until.ts'
import { field, rawCall, rawHttp2, rawTls } from '../../support/swarm-raw.ts'
import { startManager } from '../../support/swarm-server.ts'
import { close, open } from './forms.ts'
import { BUNDLE, FETCH, openManager } from './open-manager.ts'
import {
  ACK,
  CANCEL,
  CONTINUATION,
  callOf,
  DATA,
  END_HEADERS,
  farewellOf,
  greetedPeer,
  HEADERS,
  headOf,
  isServed,
  numbers,
  PING,
  type RawPeer,
  type Reply,
  RST_STREAM,
} from './raw-peer.ts'

const MIB = 1024 * 1024
const oddIds = (count: number): number[] => Array.from({ length: count }, (_, at) => 2 * at + 1)

async function ended(peer: RawPeer, id: number): Promise<Reply> {
  await peer.until(() => peer.replyOn(id).end !== null)
  return peer.replyOn(id)
}

/** Opens a call, and sends only the length of its message. */
const announce = (id: number, bytes: number): Buffer =>
  Buffer.concat([open(id), frame(DATA, 0, id, Buffer.concat([Buffer.of(0), numbers(bytes)]))])

describe.each(['a member', 'a stranger'] as const)('HTTP/2 limits for %s', (caller) => {
  it('accepts a header list of 16 KiB, and fails only the affected request if a list is larger', async () => {
    const manager = await openManager(caller)
    const peer = await greetedPeer(manager.port, manager.options)
    const used = [...headOf(FETCH), ['x', '']].reduce((sum, [name, value]) => sum + name.length + value.length + 32, 0)
    for (const [id, bytes, end] of [
      [1, 16_385, 'ENHANCE_YOUR_CALM'],
      [3, 16_384, 'END_STREAM'],
    ] as const) {
      peer.send(frame(HEADERS, END_HEADERS, id, block([...headOf(FETCH), ['x', 'y'.repeat(bytes - used)]])), close(id))
      expect((await ended(peer, id)).end).toBe(end)
    }
  })

  it.each([
    ['more than 64 KiB', 4, 16_384],
    ['more than 16 frames', 16, 0],
  ])('closes the connection for a header block of %s', async (_, count, size) => {
    const manager = await openManager(caller)
    const peer = await greetedPeer(manager.port, manager.options)
    const parts = Array.from({ length: count }, () => frame(CONTINUATION, 0, 1, Buffer.alloc(size)))
    peer.send(frame(HEADERS, 0, 1, Buffer.of(0x83)), ...parts)
    await peer.until(() => false)
    expect(farewellOf(peer)).toBe('ENHANCE_YOUR_CALM')
  })

  const share = caller === 'a stranger' ? 18_432 : 8 * MIB
  it(`has ${share} bytes for all of its requests, and gets them back when a call ends`, async () => {
    const manager = await openManager(caller)
    const peer = await greetedPeer(manager.port, manager.options)
    // The connections of a node have one share.
    const other = caller === 'a stranger' ? peer : await greetedPeer(manager.port, manager.options)
    peer.send(announce(1, share / 2), announce(3, share / 2), callOf(5, BUNDLE))
    await ended(peer, 5)
    other.send(announce(7, 1))
    expect((await ended(other, 7)).headers.at(-1)).toMatchObject({ 'leastwise-code': 'REQUEST_TOO_LARGE' })
    expect([peer.replyOn(1).end, peer.replyOn(3).end]).toEqual([null, null])
    peer.send(frame(RST_STREAM, 0, 1, numbers(CANCEL)))
    await isServed(peer)
    other.send(callOf(9, FETCH, field(1, 'hello')))
    expect((await ended(other, 9)).headers.at(-1)).toMatchObject({ 'grpc-status': '0' })
  })

  it('allows a burst of 1,000 stream resets, and closes the connection after many more resets', async () => {
    const manager = await openManager(caller)
    const peer = await greetedPeer(manager.port, manager.options)
    const resets = oddIds(4000).map((id) => Buffer.concat([open(id), frame(RST_STREAM, 0, id, numbers(CANCEL))]))
    peer.send(...resets.slice(0, 1000))
    expect(await isServed(peer)).toBe(true)
    peer.send(...resets.slice(1000))
    expect(await isServed(peer)).toBe(false)
    expect(farewellOf(peer)).toBe('ENHANCE_YOUR_CALM')
  })

  it('answers any number of pings as long as the client reads the replies', async () => {
    const manager = await openManager(caller)
    const peer = await greetedPeer(manager.port, manager.options)
    for (let burst = 0; burst < 4; burst += 1) {
      peer.send(...oddIds(500).map(() => frame(PING, 0, 0, Buffer.alloc(8))))
      expect(await isServed(peer)).toBe(true)
    }
    expect(peer.heard.filter(({ type, flags }) => type === PING && flags === ACK)).toHaveLength(2004)
  })
})

it('a node may send a message of 4 MiB, and a request with a larger message fails', async () => {
  const { port, options } = await openManager('a member')
  const session = await rawHttp2(port, options)
  // An unknown field: its tag and its length take five bytes.
  const messageOf = (bytes: number): Buffer => {
    const length = [0, 7, 14, 21].map((shift) => (((bytes - 5) >> shift) & 127) | (shift < 21 ? 128 : 0))
    return Buffer.concat([Buffer.of(0x7a, ...length)], bytes)
  }
  expect(await rawCall(session, 'CA/GetRootCACertificate', messageOf(4 * MIB))).toMatchObject({ grpcStatus: 0 })
  expect(await rawCall(session, 'CA/GetRootCACertificate', messageOf(4 * MIB + 1))).toMatchObject({ grpcStatus: 8 })
})

it('unauthenticated clients may hold 1,024 connections per address, and 2,048 in total', async () => {
  const { port, listener, refused } = await startManager({ limits: { handshakeTimeoutMs: 3_600_000 } })
  const served: Socket[] = []
  listener.on('connection', (socket: Socket) => served.push(socket))
  const clients: Socket[] = []
  onTestFinished(() => {
    for (const client of clients) client.destroy()
  })
  const openAfter = async (count: number, localAddress: string): Promise<number> => {
    for (let left = count; left > 0; left -= 1) {
      clients.push(connect({ host: '127.0.0.1', port, localAddress }).on('error', () => undefined))
      await once(listener, 'connection')
    }
    return served.filter(({ destroyed }) => !destroyed).length
  }
  expect(await openAfter(1026, '127.0.0.1')).toBe(1024)
  expect(await openAfter(1024, '127.0.0.2')).toBe(2048)
  expect(await openAfter(2, '127.0.0.3')).toBe(2048)
  expect(refused[0]).toMatchObject({ address: '127.0.0.1', error: { code: 'CONNECTIONS_TOO_MANY' } })
})

it("a client cannot renegotiate TLS, even if the application's TLS options allow it", async () => {
  const { server, cluster } = await startManager()
  const tls = serverContextOptions(await cluster.issue({ role: 'manager' }))
  const listener = createServer({ ...tls, ...server.serverOptions, secureOptions: 0 })
  server.attach(listener)
  await once(listener.listen(0, '127.0.0.1'), 'listening')
  const socket = await rawTls((listener.address() as AddressInfo).port, { maxVersion: 'TLSv1.2' })
  await until('the connection is served', () => server.sessions().length === 1)
  let hasRenegotiated = false
  socket.resume().renegotiate({}, (error) => {
    hasRenegotiated = error === null
  })
  await until('the server has decided', () => hasRenegotiated || socket.destroyed)
  expect(hasRenegotiated).toBe(false)
})
