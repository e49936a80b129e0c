import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import type { Server } from 'node:tls'
import { serverContextOptions } from 'leastwise/identity/node/parts'
import { expect, it, vi } from 'vitest'
import { testCluster } from '../../../test/support/test-authority.ts'
import { serveIdentityEndpoint } from '../../packages/peer/src/tls/service.ts'

it('the stop of the identity endpoint cuts a client that is in its handshake', async () => {
  const options = serverContextOptions(await (await testCluster()).issue({ role: 'worker' }))
  const [serve, announce] = [vi.fn<(server: Server) => void>(), vi.fn()]
  const tls = { serverOptions: () => options, serve } as never
  const stop = await serveIdentityEndpoint({ host: '127.0.0.1', port: 0 }, { tls, announce })
  const server = serve.mock.calls[0]![0]
  const client = connect((server.address() as { readonly port: number }).port, '127.0.0.1').on('error', () => undefined)
  const [socket] = (await once(server, 'connection')) as [Socket]
  stop()
  expect(socket.destroyed).toBe(true)
  client.destroy()
})
