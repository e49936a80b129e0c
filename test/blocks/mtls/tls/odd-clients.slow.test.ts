import { once } from 'node:events'
import { connect, createSecureServer, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2'
import { type ConnectionOptions, connect as connectTls } from 'node:tls'
import { clientContextOptions, hotHttp2, hotTls } from 'leastwise/identity/node/parts'
import { describe, expect, it, onTestFinished } from 'vitest'
import { brokenConversation, brokenRequests } from '../../../support/broken-frames.ts'
import { seededRandom } from '../../../support/seeded-random.ts'
import { testCluster } from '../../../support/test-authority.ts'
import { STACKS } from '../support/hot-tls-stacks.ts'
import { gate, pair } from '../support/hot-tls-support.ts'
import { identityOf } from '../support/tls-support.ts'

const CLIENTS = 40
const PATIENCE_MS = 30

/** Sends all bytes at once, and disconnects at most `stayMs` after the handshake. */
async function converse(port: number, options: ConnectionOptions, words: Uint8Array, stayMs: number): Promise<void> {
  const socket = connectTls({ host: '127.0.0.1', port, ...options, rejectUnauthorized: false })
  socket.on('error', () => undefined)
  const closed = once(socket, 'close').catch(() => undefined)
  socket.resume().write(words)
  await Promise.race([once(socket, 'secureConnect').catch(() => undefined), closed])
  const late = setTimeout(() => socket.destroy(), stayMs)
  await closed
  clearTimeout(late)
}

describe.each(STACKS)('a host that serves with $name', ({ name, serve, connect: connectStack }) => {
  it('keeps serving after clients send malformed data', async () => {
    const { server, client, worker } = await pair()
    const port = await serve(server.hot, gate())
    const isHttp1 = ['node:https', 'undici'].includes(name)
    const speech = isHttp1 ? brokenRequests : brokenConversation
    const options = { ...clientContextOptions(identityOf(worker)), ALPNProtocols: [isHttp1 ? 'http/1.1' : 'h2'] }
    await Promise.all(
      Array.from({ length: CLIENTS }, async (_, seed) => {
        await converse(port, seed % 6 === 0 ? {} : options, speech(seededRandom(seed)), (seed % 4) * PATIENCE_MS)
      }),
    )
    const stack = connectStack(client.hot, port)
    expect(await stack.ask()).toBe('ok')
    await stack.close()
  })
})

describe('a host with an HTTP/2 server that handles the stream event', () => {
  const start = async (host = '127.0.0.1') => {
    const cluster = await testCluster()
    const hot = hotTls(identityOf(await cluster.issue({ role: 'manager' })))
    const server = createSecureServer(hot.serverOptions())
    onTestFinished(hot.serve(server))
    const asked: IncomingHttpHeaders[] = []
    server.on('stream', (stream: ServerHttp2Stream, headers) => {
      asked.push(headers)
      // This careless handler does not check whether the stream has a response already, or whether the client has left.
      stream.respond({ ':status': 200 })
      stream.write('hello')
      setTimeout(() => {
        if (stream.writable) stream.end()
      }, PATIENCE_MS)
    })
    await once(server.listen(0, host), 'listening')
    onTestFinished(() => {
      server.close()
    })
    const { port } = server.address() as { readonly port: number }
    return { hot, port, asked }
  }

  it('is the only one to answer each stream, and survives a reset by the client', async () => {
    const { hot, port } = await start()
    const session = connect(`https://localhost:${port}`, {
      createConnection: () => hot.dial({ host: '127.0.0.1', port }),
    })
    const statuses = await Promise.all(
      [
        { ':method': 'CONNECT' },
        { ':path': '/', expect: 'all' },
        { ':path': '/', expect: '100-continue' },
        { ':path': '/' },
      ].map(async (headers) => {
        const stream = session.request({ ':authority': 'x', ...headers })
        stream.on('error', () => undefined)
        const [answer] = (await once(stream, 'response')) as [IncomingHttpHeaders]
        stream.close(2)
        await once(stream, 'close').catch(() => undefined)
        return answer[':status']
      }),
    )
    expect(statuses).toEqual([200, 200, 200, 200])
    session.close()
    await once(session, 'close')
  })

  it('gets its IPv6 address in brackets as the :authority of a request', async () => {
    const { hot, port, asked } = await start('::1')
    const client = hotHttp2(hot, `https://[::1]:${port}`)
    const stream = await client.request('GET', '/', {}, {})
    await once(stream.resume(), 'close')
    client.close()
    expect(asked.map((headers) => headers[':authority'])).toEqual([`[::1]:${port}`])
  })
})
