import { Duplex } from 'node:stream'
import { setImmediate } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { block, frame, PREFACE } from '../../../../test/support/broken-frames.ts'
import type { CallStream } from '../../../packages/swarm/src/node/http2/call-stream.ts'
import { Http2ServerConnection } from '../../../packages/swarm/src/node/http2/connection.ts'
import { HpackDecoder } from '../../../packages/swarm/src/node/http2/hpack-decoder.ts'
import { ServerCallStream } from '../../../packages/swarm/src/node/http2/stream.ts'
import { DEFAULT_SERVER_LIMITS } from '../../../packages/swarm/src/node/limits.ts'
import { createConnectedPeers } from '../../../packages/swarm/src/node/server/connected-peers.ts'
import { createPeerQuotas } from '../../../packages/swarm/src/node/server/peer-quotas.ts'
import { close, open } from './forms.ts'
import {
  ACK,
  CANCEL,
  DATA,
  END_HEADERS,
  GOAWAY,
  HEADERS,
  INITIAL_WINDOW_SIZE,
  numbers,
  PING,
  RST_STREAM,
  SETTINGS,
  setting,
  WINDOW_UPDATE,
} from './raw-peer.ts'

interface InMemory {
  readonly socket: Duplex
  readonly calls: readonly CallStream[]
  /** The type of the first frame of each write. */
  readonly written: number[]
  readonly client: { now: number; isDeaf: boolean }
  readonly send: (...frames: readonly Buffer[]) => Promise<void>
}

async function connectInMemory(window = 65_535): Promise<InMemory> {
  const [calls, written, client] = [[] as CallStream[], [] as number[], { now: 0, isDeaf: false }]
  const socket = new Duplex({
    highWaterMark: 16_384,
    read: () => undefined,
    write: (chunk: Buffer, _encoding, done) => {
      written.push(chunk[3]!)
      if (!client.isDeaf) done()
    },
  })
  const connection = new Http2ServerConnection(socket, {
    ...{ maxStreams: 64, maxHeaderBytes: 16_384, roomBytes: 16_384, now: () => client.now },
    ...{ onCall: (call) => calls.push(call), onProgress: () => undefined, onEnd: () => undefined },
  })
  onTestFinished(() => {
    connection.destroy()
  })
  const send = async (...frames: readonly Buffer[]): Promise<void> => {
    socket.push(Buffer.concat(frames))
    await setImmediate()
  }
  await send(PREFACE, frame(SETTINGS, 0, 0, setting(INITIAL_WINDOW_SIZE, window)))
  written.length = 0
  return { socket, calls, written, client, send }
}

const times = (count: number, one: Buffer): Buffer => Buffer.alloc(count * one.length, one)

it('the server acknowledges a new window size before using it, and uses only the last window size that a SETTINGS frame lists', async () => {
  const { calls, written, send } = await connectInMemory(0)
  await send(open(1))
  calls[0]!.write(Buffer.alloc(100))
  await send(frame(SETTINGS, 0, 0, Buffer.concat([setting(INITIAL_WINDOW_SIZE, 100), setting(INITIAL_WINDOW_SIZE, 0)])))
  expect(written).toEqual([SETTINGS])
  await send(frame(SETTINGS, 0, 0, setting(INITIAL_WINDOW_SIZE, 100)))
  expect(written).toEqual([SETTINGS, SETTINGS, DATA])
})

it("the server sends WINDOW_UPDATE if a request filled the flow-control window before the client acknowledged the server's SETTINGS", async () => {
  const { calls, written, send } = await connectInMemory()
  await send(open(1), frame(DATA, 0, 1, Buffer.alloc(16_384)))
  calls[0]!.take()
  await send(frame(SETTINGS, ACK, 0))
  expect(written).toEqual([WINDOW_UPDATE])
})

it('the server finishes a large response to a client that has sent GOAWAY', async () => {
  const { socket, calls, written, send } = await connectInMemory(0)
  await send(open(1), close(1), frame(GOAWAY, 0, 0, numbers(0, 0)))
  calls[0]!.end(() => ({ 'grpc-status': '0' }), Buffer.alloc(60_000))
  await send(frame(WINDOW_UPDATE, 0, 1, numbers(60_000)))
  expect(written).toEqual([GOAWAY, DATA])
  expect(socket.writableFinished).toBe(true)
})

it('the server disconnects a client that does not read when more than 1,024 PING and SETTINGS replies are queued', async () => {
  const { socket, client, send } = await connectInMemory()
  client.isDeaf = true
  await send(times(512, frame(PING, 0, 0, Buffer.alloc(8))), times(512, frame(SETTINGS, 0, 0)))
  expect(socket.destroyed).toBe(false)
  await send(frame(SETTINGS, 0, 0))
  expect(socket.destroyed).toBe(true)
})

it('HEADERS frames on a closed stream count toward the limit of 33 failed streams per second', async () => {
  const { written, client, send } = await connectInMemory()
  await send(open(1), frame(RST_STREAM, 0, 1, numbers(CANCEL)), times(999, frame(HEADERS, END_HEADERS, 1)))
  client.now += 1001
  await send(times(33, frame(HEADERS, END_HEADERS, 1)))
  expect(written).toEqual([])
  await send(frame(HEADERS, END_HEADERS, 1))
  expect(written).toEqual([GOAWAY])
})

it('setting the clock back does not trigger the rate limit for failed streams', async () => {
  const { written, client, send } = await connectInMemory()
  await send(open(1), frame(RST_STREAM, 0, 1, numbers(CANCEL)))
  client.now -= 3_600_000
  await send(open(3), frame(RST_STREAM, 0, 3, numbers(CANCEL)))
  expect(written).toEqual([])
})

it.each([0x7e, 0x0f, 0x1f])(
  'decoding an HPACK reference takes about the same time for a long header name as for a short one (first byte %i)',
  (form) => {
    const reference = form === 0x7e ? Buffer.of(form, 0) : Buffer.of(form, 0x2f, 0)
    const microsFor = (name: string): number => {
      const list = Buffer.concat([Buffer.of(0x40), block([[name, '']]).subarray(1), times(20_000, reference)])
      const before = process.cpuUsage()
      expect(new HpackDecoder(4096).read(list, 16_384)).toBeNull()
      const { user, system } = process.cpuUsage(before)
      return user + system
    }
    const lowest = (name: string): number => Math.min(...Array.from({ length: 5 }, () => microsFor(name)))
    // Windows counts CPU time in steps of 16 ms.
    expect(lowest('x'.repeat(4000))).toBeLessThan(3 * lowest('x') + (process.platform === 'win32' ? 50_000 : 10_000))
  },
)

it('queued requests that the client has reset do not delay later requests', async () => {
  const guests = createConnectedPeers(
    { routes: () => undefined, identify: () => null, authorize: () => undefined },
    DEFAULT_SERVER_LIMITS,
  )
  const connection = { close: () => undefined, destroy: () => undefined }
  const guest = {
    peer: null,
    member: null,
    address: '',
    reached: '',
    queueName: '',
    share: createPeerQuotas(64).enter(null),
  }
  guests.enter(connection, guest)
  const receive = (): ServerCallStream => {
    const call = new ServerCallStream(1, 100, 100, {
      send: () => undefined,
      admit: () => undefined,
      reset: () => undefined,
    })
    guests.receive(connection, guest, call, { ':path': '/' })
    return call
  }
  for (let count = 0; count < 1000; count += 1) receive().markEnded()
  const last = receive()
  await setImmediate()
  await setImmediate()
  expect(last.trailers?.()).toEqual({ ':status': 404 })
})
