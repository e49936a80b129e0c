import { once } from 'node:events'
import { create, toBinary } from '@bufbuild/protobuf'
import { describe, expect, it } from 'vitest'
import { createAccessInterceptor } from '../../../packages/swarm/src/access.ts'
import { UpdateTaskStatusRequestSchema } from '../../../packages/swarm/src/gen/docker/swarmkit/v1/dispatcher_pb.ts'
import { CA } from '../../../packages/swarm/src/gen/docker/swarmkit/v1/identity_pb.ts'
import { encodeTaskStatus } from '../../../packages/swarm/src/wire/task-status.ts'
import { field, rawCall, rawHttp2 } from '../../support/swarm-raw.ts'
import { startManager } from '../../support/swarm-server.ts'
import { BUNDLE, openManager } from './open-manager.ts'
import { numbers } from './raw-peer.ts'

const LIMIT = 200_000
const emptyFields = (number: number, count = LIMIT + 1): Buffer => Buffer.alloc(2 * count, field(number, ''))
const PADDING = field(15, Buffer.alloc(2 * LIMIT))
const padded = (bytes: Uint8Array): Buffer => Buffer.concat([PADDING, bytes])
const withLabel = (entry: Uint8Array): Buffer => padded(field(1, field(4, field(2, entry))))

async function connect() {
  const { port, options } = await openManager('a member')
  return await rawHttp2(port, options)
}

describe('a large request to a manager', () => {
  it.each([
    ['too many unknown fields', 'CA/GetRootCACertificate', emptyFields(15)],
    ['too many items in a list', 'Dispatcher/UpdateTaskStatus', emptyFields(3)],
    ['too many nested items in a streamed message', 'LogBroker/PublishLogs', field(2, emptyFields(5))],
    ['a number that is sent as bytes', 'LogBroker/PublishLogs', field(3, emptyFields(2))],
    ['a third field in the entry of a map', 'Dispatcher/Session', withLabel(field(3, ''))],
    ['a number in the entry of a map', 'Dispatcher/Session', withLabel(Buffer.of(8, 0))],
    ['a group', 'CA/GetRootCACertificate', padded(Buffer.of(0x7b, 0x7c))],
    ['a field that is cut off', 'CA/GetRootCACertificate', padded(Buffer.of(0x7a, 1))],
  ])('is refused before it is decoded if it has %s', async (_, method, message) => {
    expect(await rawCall(await connect(), method, message)).toMatchObject({ code: 'REQUEST_TOO_LARGE' })
  })

  it('is refused in JSON', async () => {
    const call = (await connect()).request({
      ':method': 'POST',
      ':path': BUNDLE,
      'content-type': 'application/grpc+json',
    })
    call.resume().end(Buffer.concat([Buffer.of(0), numbers(PADDING.length), PADDING]))
    expect((await once(call, 'trailers'))[0]).toMatchObject({ 'leastwise-code': 'REQUEST_TOO_LARGE' })
  })

  it('reaches its handler with 200,000 fields, with a label, or with the statuses of 10,000 tasks', async () => {
    const session = await connect()
    const atLimit = padded(emptyFields(15, LIMIT - 1))
    expect(await rawCall(session, 'CA/GetRootCACertificate', atLimit)).toMatchObject({ grpcStatus: 0 })
    const longLabel = withLabel(Buffer.concat([field(1, 'name'), field(2, 'x'.repeat(5000))]))
    expect(await rawCall(session, 'Dispatcher/Session', longLabel)).toMatchObject({ code: 'REQUEST_MALFORMED' })
    const status = { taskId: 't', state: 'failed', at: 1001, message: 'a', error: 'b', exitCode: -1, pid: 7 } as const
    const updates = Array.from({ length: 10_000 }, () => encodeTaskStatus(status))
    const request = create(UpdateTaskStatusRequestSchema, { sessionId: 'none', sentAt: 1.5, updates })
    const statuses = padded(toBinary(UpdateTaskStatusRequestSchema, request))
    expect(await rawCall(session, 'Dispatcher/UpdateTaskStatus', statuses)).toMatchObject({ code: 'SESSION_UNKNOWN' })
  })
})

it('the handler of a unary call gets no unknown fields if its service drops them', async () => {
  const requests: object[] = []
  const getRootCACertificate = (request: object) => {
    requests.push(request)
    return {}
  }
  const handling = {
    interceptors: [createAccessInterceptor({ authorize: () => undefined, clock: Date })],
    binaryOptions: { readUnknownFields: false },
  }
  const { port } = await startManager({
    openRoutes: (router) => router.service(CA, { getRootCACertificate }, handling),
  })
  await rawCall(await rawHttp2(port, { ALPNProtocols: ['h2'] }), 'CA/GetRootCACertificate', emptyFields(15, 1))
  expect(requests.map((request) => '$unknown' in request)).toEqual([false])
})
