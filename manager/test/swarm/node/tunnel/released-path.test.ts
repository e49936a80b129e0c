import { once } from 'node:events'
import { createServer } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import type { Duplex } from 'node:stream'
import { expect, it, onTestFinished, vi } from 'vitest'
import { createTunnelServer } from '../../../../packages/swarm/src/node/tunnel/tunnel-server.ts'

/** A server whose manager has closed. `dial` resolves with the client's socket. */
async function openReleasedServer() {
  vi.useFakeTimers({ toFake: ['performance', 'setInterval', 'clearInterval'] })
  onTestFinished(() => void vi.useRealTimers())
  const server = createServer()
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const { port } = server.address() as AddressInfo
  const tunnels = await createTunnelServer({ url: `http://127.0.0.1:${port}/cluster` })
  tunnels.attach(server)
  await tunnels.close({ graceMs: 0 })
  const upgrades: Duplex[] = []
  server.on('upgrade', (_request, socket: Duplex) => upgrades.push(socket))
  const dial = () => {
    const socket = connect(port, '127.0.0.1')
      .setEncoding('utf8')
      .on('error', () => undefined)
    onTestFinished(() => void socket.destroy())
    const headers = ['Host: a', 'Connection: Upgrade', 'Upgrade: websocket', 'Sec-WebSocket-Protocol: leastwise.nodes']
    socket.write(['GET /cluster HTTP/1.1', ...headers, '', ''].join('\r\n'))
    return socket
  }
  return { server, upgrades, dial }
}

it('a closed manager refuses tunnels for ten seconds, and the application can then forward them', async () => {
  const { server, upgrades, dial } = await openReleasedServer()
  vi.advanceTimersByTime(9999)
  expect([await once(dial(), 'data'), upgrades]).toEqual([[expect.stringContaining('503')], []])
  vi.advanceTimersByTime(1)
  const client = dial()
  await once(server, 'upgrade')
  vi.advanceTimersByTime(5000)
  upgrades[0]?.write('forwarded')
  expect(await once(client, 'data')).toEqual(['forwarded'])
  server.close()
  vi.advanceTimersByTime(5000)
  expect(upgrades[0]?.destroyed).toBe(false)
  upgrades[0]?.destroy()
})

it('a server stops although its application has left a late tunnel without an answer', async () => {
  const { server, dial } = await openReleasedServer()
  vi.advanceTimersByTime(10_000)
  const client = dial().resume()
  await once(server, 'upgrade')
  const closed = Promise.all([once(server.close(), 'close'), once(client, 'close')])
  vi.advanceTimersByTime(1000)
  await expect(closed).resolves.toBeDefined()
})

it.each(['end', 'resetAndDestroy'] as const)('an ignored late tunnel is closed after %s of its client', async (how) => {
  const { server, upgrades, dial } = await openReleasedServer()
  vi.advanceTimersByTime(10_000)
  const client = dial()
  await once(server, 'upgrade')
  // `once` would listen for errors in the application's place.
  const gone = new Promise((resolve) => {
    upgrades[0]?.on('end', resolve).on('close', resolve)
  })
  client[how]()
  await gone
  vi.advanceTimersByTime(1000)
  expect(upgrades[0]?.destroyed).toBe(true)
})
