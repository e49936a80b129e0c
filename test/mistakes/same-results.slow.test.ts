// Released programs compare these results, or use them as keys. So each stays one object until the host changes it.
import { once } from 'node:events'
import { connect, createServer, type TLSSocket } from 'node:tls'
import * as node from 'leastwise/identity/node/parts'
import { openRaftStorage } from 'leastwise/raftlog/node'
import { memoryLog } from 'leastwise/raftlog/parts'
import { expect, it } from 'vitest'
import { tempDir } from '../support/temp-dir.ts'
import { hold, manager, trust, worker } from './support/cluster.ts'
import { pass } from './support/mistakes.ts'
import { listen } from './support/network.ts'

function expectLent(read: () => object | null | undefined, change: object): void {
  const before = { ...read() }
  const noted = Object.assign(read()!, { note: 1 })
  expect(read()).toBe(noted)
  Object.assign(noted, change)
  expect(read()).toEqual(before)
  expect(read()).toBe(read())
}

it.each([{ role: 'manager' }, { zone: 'pay' }, { spiffeId: 'spiffe://shop.test/pay' }])(
  'a peer stays the same object until it gets %o',
  async (change) => {
    const server = createServer(node.serverContextOptions(manager.tls))
    connect({ ...node.clientContextOptions(worker.tls), host: '127.0.0.1', port: await listen(server) }).on(
      'error',
      pass,
    )
    const [socket] = (await once(server, 'secureConnection')) as [TLSSocket]
    expectLent(() => node.peerOf(socket, trust), change)
    using gate = node.createPeerGate({
      roots: () => trust.roots,
      now: Date.now,
      evictions: hold(),
      whenStale: 'refuse',
    })
    gate.admit(socket)
    expect(gate.peers()[0]).toBe(gate.peerOf(socket))
    expectLent(() => gate.peers()[0], change)
    expect(gate.peerOf(socket)).not.toMatchObject(change)
  },
)

it('the state of a log stays the same object', async () => {
  await using log = memoryLog()
  await log.saveState({ term: 1n, vote: 'a', commit: 0n })
  expectLent(() => log.state, { vote: null })
})

it('the snapshot of a Raft storage stays the same object', async () => {
  await using storage = await openRaftStorage({ directory: tempDir() })
  await storage.save({ snapshot: { index: 1, term: 1, data: Uint8Array.of(1) } })
  expectLent(() => storage.snapshot, { index: 2 })
})
