import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { connect, createSecureServer } from 'node:http2'
import { createServer, get } from 'node:https'
import { join } from 'node:path'
import type { Duplex, Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { type Manager, type Node, openManager, openNode } from 'leastwise'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { listenForTest } from '../cluster/support/proof-support.ts'

async function openPair(): Promise<readonly [api: Node, web: Node, manager: Manager]> {
  const directory = tempDir()
  const manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0' })
  onTestFinished(manager.close)
  const open = async (zone: string): Promise<Node> => {
    const { token } = await manager.tokens.create({ role: 'worker', zone })
    const node = await openNode({ directory: join(directory, zone), managers: [manager.address], token })
    onTestFinished(node.close)
    return node
  }
  return await Promise.all([open('api'), open('web'), Promise.resolve(manager)])
}

/** Closes a node, and lets the node see five seconds pass. */
async function closeAndWait(node: Node): Promise<void> {
  using timers = vi.spyOn(globalThis, 'setInterval')
  await node.close()
  for (const [tick, ms] of timers.mock.calls) for (let at = 0; ms === 1000 && at < 5; at += 1) tick()
}

const whenClosed = async (stream: Readable): Promise<void> =>
  await new Promise((resolve) =>
    stream
      .on('error', () => undefined)
      .on('close', resolve)
      .resume(),
  )

describe('five seconds after a node was closed', () => {
  it.each(['server', 'client'])('the %s cuts an event stream and a WebSocket, and no other answer', async (side) => {
    const [api, web] = await openPair()
    const held: ServerResponse[] = []
    const server = createServer(api.tls.serverOptions(), ({ url }, response) => {
      if (url !== '/slow') response.writeHead(200, url === '/length' ? { 'content-length': 2 } : {}).write('a')
      held.push(response)
    }).on('upgrade', (_request, socket: Duplex) => {
      socket.write('HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n')
      void whenClosed(socket)
    })
    api.tls.serve(server, { admit: () => true })
    const options = { host: '127.0.0.1', port: await listenForTest(server), agent: web.tls.agent({ zone: 'api' }) }
    const ask = async (path: string) => ((await once(get({ ...options, path }), 'response')) as [IncomingMessage])[0]
    const slow = ask('/slow')
    await once(server, 'request')
    const [events, withLength] = [await ask('/events'), await ask('/length')]
    const upgrade = get({ ...options, headers: { connection: 'Upgrade', upgrade: 'websocket' } })
    const [, socket] = (await once(upgrade, 'upgrade')) as [IncomingMessage, Duplex]
    const cut = Promise.all([events, socket].map(whenClosed))

    await closeAndWait(side === 'server' ? api : web)
    await cut
    for (const response of held) response.end('b')
    expect([events.complete, await text(withLength), await text(await slow)]).toEqual([false, 'ab', 'b'])
  })

  it('a server of HTTP/2 cuts an event stream, and no other stream of its session', async () => {
    const [api, , manager] = await openPair()
    let finish = (): void => undefined
    const server = createSecureServer(api.tls.serverOptions(['h2']), ({ url }, response) => {
      response.writeHead(200, url === '/length' ? { 'content-length': 2 } : {}).write('a')
      if (url === '/length') finish = () => response.end('b')
    })
    api.tls.serve(server, { admit: () => true })
    const port = await listenForTest(server)
    const session = connect(`https://127.0.0.1:${port}`, { ca: manager.trustBundle, servername: 'swarm-worker' })
    onTestFinished(() => session.destroy())
    const [events, withLength] = [session.request({ ':path': '/' }), session.request({ ':path': '/length' })]
    await Promise.all([once(events, 'response'), once(withLength, 'response')])
    const cut = whenClosed(events)

    await closeAndWait(api)
    await cut
    finish()
    expect(await text(withLength)).toBe('ab')
  })
})
