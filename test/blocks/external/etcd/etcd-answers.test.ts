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

async function readFrom(respond: Respond) {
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
  return await client.range({ key: 'a' }, { signal: new AbortController().signal })
}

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
