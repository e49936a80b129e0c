// A relay carries the streams of many machines over one connection. The application gives each stream the addresses of
// that connection, and emits it as a connection of its server.

import type { Server } from 'node:https'
import { type Duplex, PassThrough } from 'node:stream'
import { expect, it } from 'vitest'
import { duplexOf } from '../../support/duplex-of.ts'
import { openServer, send } from './support.ts'

function relayTo(server: Server): { readonly clientEnd: Duplex; readonly serverEnd: Duplex } {
  const [toServer, toClient] = [new PassThrough(), new PassThrough()]
  const clientEnd = duplexOf({ readable: toClient, writable: toServer }).on('error', () => undefined)
  const serverEnd = duplexOf({ readable: toServer, writable: toClient }).on('error', () => undefined)
  server.emit('connection', Object.assign(serverEnd, { remoteAddress: '192.0.2.7', remotePort: 40_000 }))
  return { clientEnd, serverEnd }
}

it('machines behind one relay join at the same time, and then call the server', async () => {
  const { server, url, join } = await openServer()
  const connect = (): Duplex => relayTo(server).clientEnd
  const machines = await Promise.all([1, 2, 3].map(async () => await join({ connect })))
  expect(new Set(machines.map(({ nodeId }) => nodeId)).size).toBe(3)
  for (const machine of machines) expect(await send(url, machine.clientOptions())).toEqual([200, 'host'])
})

it('closeAllConnections cuts each stream of a relay that is in its handshake', async () => {
  const { server } = await openServer()
  const streams = [relayTo(server).serverEnd, relayTo(server).serverEnd]
  server.closeAllConnections()
  expect(streams.map(({ destroyed }) => destroyed)).toEqual([true, true])
})
