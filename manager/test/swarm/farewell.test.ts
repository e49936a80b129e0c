import { once } from 'node:events'
import { type ClientHttp2Stream, createServer } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { ClientSession } from '@leastwise/external/connect/client-session.ts'
import { expect, it, onTestFinished } from 'vitest'

it('a node does not crash when its manager sends GOAWAY on an idle connection', async () => {
  const server = createServer((_request, response) => {
    response.end()
  })
  server.on('session', (session) => {
    session.on('stream', (stream) => {
      stream.once('close', () => {
        setTimeout(() => {
          session.close()
        }, 20)
      })
    })
  })
  await new Promise<void>((resolve) => {
    server.listen(0, '127.0.0.1', resolve)
  })
  onTestFinished(() => {
    server.close()
  })
  const connections = new ClientSession(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, {}, {})
  const ask = async (): Promise<ClientHttp2Stream> => await connections.request('GET', '/', {}, {})
  const first = await ask()
  const session = first.session!
  first.resume().end()
  await once(first, 'close')
  // It has been destroyed with an error by now, which is told when its socket has closed; the next call replaces it before.
  await once(session, 'goaway')
  const closed = new Promise((resolve) => session.once('close', resolve))
  const second = await ask()
  second.resume().end()
  expect(session.destroyed).toBe(true)
  expect(second.session).not.toBe(session)
  await closed
  // Without a listener, Node would have ended this process.
  expect(session.listenerCount('error')).toBeGreaterThan(0)
  await once(second, 'close')
})
