// What the client of etcd makes of a response that is not one message with the status 0.
import { once } from 'node:events'
import { createServer, type ServerHttp2Stream } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { allowClearText, etcdClient } from 'leastwise/stores'
import { expect, it, onTestFinished } from 'vitest'

/** A `RangeResponse` with the revision 7, behind the prefix of gRPC. */
const MESSAGE = Buffer.of(0, 0, 0, 0, 4, 0x0a, 2, 0x18, 7)

type Respond = (stream: ServerHttp2Stream) => void

const sending =
  (body: Buffer, status: string): Respond =>
  (stream) => {
    stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true })
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': status })).end(body)
  }

const call = { signal: new AbortController().signal }

async function connectTo(respond: Respond) {
  const server = createServer().on('stream', (stream: ServerHttp2Stream) => {
    stream.resume().on('end', () => respond(stream))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const endpoints = [`http://127.0.0.1:${(server.address() as AddressInfo).port}`]
  const client = etcdClient({ endpoints, [allowClearText]: true })
  onTestFinished(async () => {
    await client.close()
    server.close()
  })
  return client
}

const readFrom = async (respond: Respond) => await (await connectTo(respond)).range({ key: 'a' }, call)

it('takes a whole message only with the status 0', async () => {
  expect(await readFrom(sending(MESSAGE, '0'))).toMatchObject({ revision: 7n })
  await expect(readFrom(sending(MESSAGE, '7'))).rejects.toThrowCode('ETCD_REFUSED')
})

it('refuses a message that is shorter than its prefix says', async () => {
  const cut = Buffer.from(MESSAGE).fill(9, 4, 5)
  await expect(readFrom(sending(cut, '0'))).rejects.toThrowCode('ETCD_UNREACHABLE')
})

it('says that the connection was closed if a stream ends without a response', async () => {
  await expect(readFrom((stream) => stream.close())).rejects.toThrow('the connection to etcd was closed')
})

/** One address with several members behind it. The member of the first connection refuses each call but the first. */
async function connectToBalancer(status: string, words: string) {
  const sessions = new Set<unknown>()
  const firstStream = Promise.withResolvers<ServerHttp2Stream>()
  const client = await connectTo((stream) => {
    const isFirstCall = sessions.size === 0
    sessions.add(stream.session)
    if (isFirstCall) firstStream.resolve(stream)
    else if (sessions.size > 1) sending(MESSAGE, '0')(stream)
    else stream.respond({ ':status': 200, 'grpc-status': status, 'grpc-message': words }, { endStream: true })
  })
  const read = async () => await client.range({ key: 'a' }, call)
  const firstRead = read()
  const stream = await firstStream.promise
  const finishFirstRead = async () => {
    sending(MESSAGE, '0')(stream)
    return await firstRead
  }
  return { read, finishFirstRead, sessions }
}

it.each([
  ['14', 'etcdserver: no leader'],
  ['9', 'etcdserver: rpc not supported for learner'],
])('connects once more after the status %s, "%s", and lets other calls end', async (status, words) => {
  const { read, finishFirstRead, sessions } = await connectToBalancer(status, words)
  await Promise.all(
    [read(), read()].map(async (refused) => await expect(refused).rejects.toThrowCode('ETCD_UNREACHABLE')),
  )
  expect(await read()).toMatchObject({ revision: 7n })
  expect(await finishFirstRead()).toMatchObject({ revision: 7n })
  expect(sessions.size).toBe(2)
})

it('keeps its connection to a member that is only slow', async () => {
  const { read, finishFirstRead, sessions } = await connectToBalancer('14', 'etcdserver: request timed out')
  await expect(read()).rejects.toThrowCode('ETCD_UNREACHABLE')
  await expect(read()).rejects.toThrowCode('ETCD_UNREACHABLE')
  await finishFirstRead()
  expect(sessions.size).toBe(1)
})

it.each([
  'http://a:2379/,http://b:2379/',
  'http://a:2379/ http://b:2379/',
  'http://a:2379/etcd',
  'http://user:password@a:2379',
  'http://a:2379?timeout=5',
  'http://a:2379#b',
])('refuses the endpoint %s, of which it would drop a part', (endpoint) => {
  const connect = () => etcdClient({ endpoints: [endpoint], [allowClearText]: true })
  expect(connect).toThrow(new TypeError('etcdClient: each endpoint must be one address, such as https://10.0.0.5:2379'))
})

it.each(['http://a:2379/', 'HTTP://A:80', 'http://[::1]:2379'])('takes the endpoint %s', (endpoint) => {
  expect(() => etcdClient({ endpoints: [endpoint], [allowClearText]: true })).not.toThrow()
})
