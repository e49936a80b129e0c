import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { openManagerLink } from 'leastwise/swarm/node'
import { expect, it, onTestFinished, vi } from 'vitest'
import { until } from '../../../../../test/support/until.ts'
import { startManager } from '../../../support/swarm-server.ts'

it('a link closes its socket if it is disposed during a write to a connection that was reset', async () => {
  const { port } = await startManager()
  const accepted: Socket[] = []
  const proxy = createServer((client) => {
    const manager = connect(port, '127.0.0.1').on('error', () => undefined)
    accepted.push(client.on('close', () => manager.destroy()))
    client.pipe(manager).pipe(client)
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  const connects = vi.spyOn(TLSSocket.prototype, 'connect')
  onTestFinished(() => {
    connects.mockRestore()
    proxy.close()
  })
  const link = openManagerLink(`127.0.0.1:${(proxy.address() as AddressInfo).port}`, { kind: 'unverified' })
  await link.ca.getRootCACertificate({})
  const [socket] = connects.mock.contexts as TLSSocket[]
  accepted[0]!.resetAndDestroy()
  const call = link.ca.getRootCACertificate({})
  link[Symbol.dispose]()
  await expect(call).rejects.toThrow()
  await until('the closed socket', () => socket!.closed)
  expect(accepted).toHaveLength(1)
})
