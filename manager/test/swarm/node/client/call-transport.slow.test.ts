import { once } from 'node:events'
import { constants, createServer, type ServerHttp2Stream } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { create, toBinary } from '@bufbuild/protobuf'
import { ConnectError, createClient, type Transport } from '@connectrpc/connect'
import { createGrpcTransport } from '@connectrpc/connect-node'
import { ClientSession } from '@leastwise/external/connect/client-session.ts'
import { expect, it, onTestFinished } from 'vitest'
import {
  AssignmentsMessageSchema,
  Dispatcher,
  HeartbeatResponseSchema,
} from '../../../../packages/swarm/src/gen/docker/swarmkit/v1/dispatcher_pb.ts'
import { createCallTransport } from '../../../../packages/swarm/src/node/grpc/call-transport.ts'
import { toManagerCallError } from '../../../../packages/swarm/src/wire/call-errors.ts'

const MAX_BYTES = 1000

const framed = (message: Uint8Array, { flag = 0, length = message.length } = {}): Uint8Array => {
  const head = Buffer.alloc(5)
  head[0] = flag
  head.writeUInt32BE(length, 1)
  return Buffer.concat([head, message])
}

const beat = framed(toBinary(HeartbeatResponseSchema, create(HeartbeatResponseSchema, { period: { seconds: 5n } })))
const set = framed(toBinary(AssignmentsMessageSchema, create(AssignmentsMessageSchema, { resultsIn: '1' })))

const OK = { 'grpc-status': '0' }
const HEADER = { ':status': 200, 'content-type': 'application/grpc' }

const answering =
  (body: readonly Uint8Array[], trailer: Record<string, string> = OK, header: object = HEADER) =>
  (stream: ServerHttp2Stream): void => {
    stream.respond({ ...header }, { waitForTrailers: true })
    stream.on('wantTrailers', () => {
      stream.sendTrailers(trailer)
    })
    for (const part of body) stream.write(part)
    stream.end()
  }
const only =
  (header: object) =>
  (stream: ServerHttp2Stream): void => {
    stream.respond({ ...HEADER, ...header }, { endStream: true })
  }

const ANSWERS: Readonly<Record<string, (stream: ServerHttp2Stream) => void>> = {
  'one message': answering([beat]),
  'a message in parts': answering([beat.subarray(0, 3), beat.subarray(3)]),
  'two messages': answering([set, set]),
  'no message': answering([]),
  'no status': answering([beat], { other: 'x' }),
  'a refusal': only({ 'grpc-status': '5', 'grpc-message': 'not%20here', 'leastwise-code': 'SESSION_UNKNOWN' }),
  'a refusal after a message': answering([beat], { 'grpc-status': '7', 'leastwise-code': 'PEER_EVICTED' }),
  'a refusal with details': answering([], { 'grpc-status': '3', 'grpc-status-details-bin': 'CAMSA2JhZA' }),
  'a status that is none': answering([beat], { 'grpc-status': 'x' }),
  'a good status alone': only(OK),
  'plain HTTP': answering([Buffer.from('<html>')], OK, { ':status': 200, 'content-type': 'text/html' }),
  'an error of HTTP': answering([], OK, { ':status': 503, 'content-type': 'text/plain' }),
  'another encoding': answering([beat], OK, { ...HEADER, 'grpc-encoding': 'gzip' }),
  'no encoding, by name': answering([beat], OK, { ...HEADER, 'grpc-encoding': 'identity' }),
  'a message that is compressed': answering([framed(Buffer.from('x'), { flag: 1 })]),
  'a message that is not whole': answering([framed(Buffer.from('x'), { length: 9 })]),
  'bytes that are no message': answering([framed(Buffer.from([255, 255, 255]))]),
  'too large a message': answering([framed(new Uint8Array(MAX_BYTES + 1))]),
  'a stream that breaks off': (stream) => {
    stream.respond(HEADER)
    stream.write(beat.subarray(0, 3), () => {
      stream.close(constants.NGHTTP2_INTERNAL_ERROR)
    })
  },
  'a stream that is refused': (stream) => {
    stream.close(constants.NGHTTP2_REFUSED_STREAM)
  },
  'a stream that is given up': (stream) => {
    stream.close(constants.NGHTTP2_CANCEL)
  },
  silence: () => undefined,
}

async function outcomeOf(run: () => Promise<unknown>): Promise<unknown> {
  try {
    return { heard: await run() }
  } catch (error) {
    return { code: ConnectError.from(error).code, meaning: String(toManagerCallError(error)) }
  }
}

const outcomesWith = async (transport: Transport, timeoutMs: number): Promise<readonly unknown[]> => {
  const client = createClient(Dispatcher, transport)
  const all = async (): Promise<unknown> => {
    const heard: unknown[] = []
    for await (const message of client.assignments({}, { timeoutMs })) heard.push(message)
    return heard
  }
  return [await outcomeOf(async () => await client.heartbeat({}, { timeoutMs })), await outcomeOf(all)]
}

it.each(Object.entries(ANSWERS))(
  "the node's gRPC transport handles %s in the same way as the Connect library",
  async (what, answer) => {
    const server = createServer()
    server.on('stream', (stream: ServerHttp2Stream) => {
      stream.on('error', () => undefined).resume()
      answer(stream)
    })
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
    const baseUrl = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    const session = new ClientSession(baseUrl)
    onTestFinished(() => {
      session.abort(new Error('over'))
      server.close()
    })
    const known = createGrpcTransport({
      baseUrl,
      sessionManager: session,
      acceptCompression: [],
      readMaxBytes: MAX_BYTES,
    })
    const timeoutMs = what === 'silence' ? 500 : 60_000
    expect(await outcomesWith(createCallTransport(session, MAX_BYTES), timeoutMs)).toEqual(
      await outcomesWith(known, timeoutMs),
    )
  },
)

it('a request that cannot be encoded fails before anything is sent, and does not affect other requests', async () => {
  const session = new ClientSession('http://127.0.0.1:1')
  const { heartbeat } = createClient(Dispatcher, createCallTransport(session, MAX_BYTES))
  await expect(heartbeat({ sessionId: Object.create(null) as never })).rejects.toBeInstanceOf(ConnectError)
  expect(session.state()).toBe('closed')
})
