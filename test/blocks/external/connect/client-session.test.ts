import { once } from 'node:events'
import { type ClientHttp2Session, createServer, type ServerHttp2Stream } from 'node:http2'
import { type AddressInfo, connect, createServer as createProxy, type Server, type Socket } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { ClientSession } from '@leastwise/external/connect/client-session.ts'
import { expect, it, onTestFinished } from 'vitest'
import { until } from '../../../support/until.ts'

async function portOf(server: Server): Promise<number> {
  const sockets = new Set<Socket>()
  server.on('connection', (socket) => sockets.add(socket.on('error', () => undefined)))
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  return (server.address() as AddressInfo).port
}

it('the next call replaces a connection that the peer closes during a ping', async () => {
  const etcd = createServer()
  etcd.on('stream', (stream: ServerHttp2Stream) => {
    stream.respond()
    stream.end()
  })
  const port = await portOf(etcd)
  let isClosing = false
  const proxy = await portOf(
    createProxy((client) => {
      const server = connect(port, '127.0.0.1').on('error', () => undefined)
      client.on('data', (data) => {
        if (isClosing) {
          isClosing = false
          client.end()
          server.destroy()
        } else server.write(data)
      })
      server.pipe(client)
    }),
  )
  const session = new ClientSession(`http://127.0.0.1:${proxy}`, { pingIntervalMs: 5 }, {})
  const ask = async (): Promise<unknown> => {
    const stream = await session.request('GET', '/', {}, {})
    const [headers] = (await once(stream, 'response')) as [{ readonly ':status': number }]
    await once(stream.resume(), 'close')
    return headers[':status']
  }
  expect(await ask()).toBe(200)
  await pause(20)
  isClosing = true
  expect(await ask()).toBe(200)
  expect(isClosing).toBe(false)
  await pause(20)
  expect(await ask()).toBe(200)
  session.abort(new Error('over'))
})

it('a call replaces a silent connection, also if an earlier call gives up during the ping', async () => {
  const server = createServer((_request, response) => void response.end())
  const port = await portOf(server)
  let isFirst = true
  const proxy = createProxy((client) => {
    if (!isFirst) client.pipe(connect(port, '127.0.0.1').on('error', () => undefined)).pipe(client)
    isFirst = false
  })
  const pings = { pingIntervalMs: 5, pingTimeoutMs: 300 }
  const session = new ClientSession(`http://127.0.0.1:${await portOf(proxy)}`, pings)
  onTestFinished(() => session.abort(new Error('over')))
  const earlier = await session.request('GET', '/', {}, {})
  earlier.on('error', () => undefined)
  await pause(20)
  const later = session.request('GET', '/', {}, {})
  earlier.destroy()
  expect((await once(await later, 'response'))[0]).toMatchObject({ ':status': 200 })
})

it('a connection that has used its last stream id is replaced', async () => {
  const server = createServer((_request, response) => void response.end())
  const session = new ClientSession(`http://127.0.0.1:${await portOf(server)}`)
  onTestFinished(() => session.abort(new Error('over')))
  const ask = async (): Promise<unknown> => (await once(await session.request('GET', '/', {}, {}), 'response'))[0]
  const first = await session.request('GET', '/', {}, {})
  // Node has this method, but does not document it.
  const connection = first.session as ClientHttp2Session & { setNextStreamID: (id: number) => void }
  connection.setNextStreamID(2 ** 31 - 1)
  await once(first, 'response')
  await ask()
  await expect(ask()).rejects.toThrowCode('ERR_HTTP2_OUT_OF_STREAMS')
  await pause(20)
  expect(await ask()).toMatchObject({ ':status': 200 })
})

it('a connection is closed when it has had no call for its idle time, and never during a call', async () => {
  const server = createServer()
  const session = new ClientSession(`http://127.0.0.1:${await portOf(server)}`, { idleConnectionTimeoutMs: 200 }, {})
  const served = once(server, 'stream')
  const stream = await session.request('GET', '/', {}, {})
  const connection = stream.session!
  const [answer] = (await served) as [ServerHttp2Stream]
  await pause(300)
  expect(connection.closed).toBe(false)
  answer.respond({}, { endStream: true })
  stream.resume()
  await new Promise((resolve) => connection.once('close', resolve))
})

it('a response that has arrived whole before its first read is read to its end', async () => {
  const server = createServer()
  server.on('stream', (stream: ServerHttp2Stream) => {
    stream.respond()
    stream.end('answer')
  })
  const session = new ClientSession(`http://127.0.0.1:${await portOf(server)}`)
  const stream = await session.request('GET', '/', {}, {})
  await until('the closed stream', () => stream.closed)
  let text = ''
  for await (const chunk of stream) {
    await pause(1)
    text += String(chunk)
  }
  expect([text, stream.readableEnded]).toEqual(['answer', true])
  session.abort(new Error('over'))
})
