import { clientContextOptions, peerOf, serverContextOptions } from 'leastwise/identity/node/parts'
import { describe, expect, it } from 'vitest'
import { type TestCluster } from '../../../../support/test-authority.ts'
import { kinds, node, one, presents, three, threeByTwo, trusts, two, twoByOne } from '../../support/rotating-nodes.ts'
import { dial, echo, identityOf, listen } from '../../support/tls-support.ts'

describe('while the root rotates', () => {
  it('any two nodes complete a TLS handshake, for each possible combination of chain and trusted roots', async () => {
    for (const [serverShows, serverTrusts] of kinds) {
      const server = await node(presents[serverShows][0], 'manager', presents[serverShows][1], trusts[serverTrusts])
      const { port, sockets } = await listen(serverContextOptions(identityOf(server)))
      for (const [clientShows, clientTrusts] of kinds) {
        // No node trusts only the new root while another still presents a certificate of the old one.
        const apart = [serverShows, clientShows].includes('old') && [serverTrusts, clientTrusts].includes('new')
        if (apart) continue
        const client = await node(presents[clientShows][0], 'worker', presents[clientShows][1], trusts[clientTrusts])
        const socket = await dial(port, clientContextOptions(identityOf(client)))
        expect(await echo(socket, 'hello')).toBe('hello')
        const trust = { clusterId: one.clusterId, now: Date.now(), knownIssuers: () => [twoByOne] }
        const roots = (all: readonly TestCluster[]) => all.map(({ root }) => root)
        const far = sockets.at(-1)!
        const seenByServer = peerOf(far, { ...trust, roots: roots(trusts[serverTrusts]) })
        expect(seenByServer).toMatchObject({ nodeId: client.nodeId })
        expect(peerOf(socket, { ...trust, roots: roots(trusts[clientTrusts]) })).toMatchObject({
          nodeId: server.nodeId,
        })
        socket.destroy()
      }
    }
  })

  it('a node that trusts only the oldest root can still connect after two rotations', async () => {
    const server = await node(three, 'manager', [threeByTwo, twoByOne], [three])
    const { port } = await listen(serverContextOptions(identityOf(server)))
    for (const [under, above, trusted] of [
      [three, [threeByTwo, twoByOne], [one]],
      [three, [threeByTwo], [two]],
      [three, [], [three]],
    ] as const) {
      const client = await node(under, 'worker', above, trusted)
      const socket = await dial(port, clientContextOptions(identityOf(client)))
      expect(await echo(socket, 'hello')).toBe('hello')
      const trust = { clusterId: one.clusterId, now: Date.now() }
      expect(peerOf(socket, { ...trust, roots: trusted.map(({ root }) => root) })).toMatchObject({ role: 'manager' })
    }
  })
})
