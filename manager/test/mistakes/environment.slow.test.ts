import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { expect, it } from 'vitest'
import { whilePolluted } from '../../../test/mistakes/support/environment.ts'
import { isServed } from '../../../test/mistakes/support/network.ts'
import { openTenant } from '../../../test/mistakes/support/tenant.ts'
import { toPublicPeer } from '../../packages/peer/src/tls/service-connections.ts'

it.each([{ zone: 'pay' }, { zones: ['pay'] }])('the peer of a service gets no inherited %j', async (fields) => {
  const { me, server, port, worker } = await openTenant()
  const arrived = once(server, 'request')
  await isServed(port, worker.clientOptions())
  const [request] = (await arrived) as [IncomingMessage]
  const peer = me.peerOf(request)
  await expect(whilePolluted(fields, () => toPublicPeer(peer))).rejects.toThrow('Object.prototype.zone')
})
