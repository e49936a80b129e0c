import { clientContextOptions, peerOf, serverContextOptions } from 'leastwise/identity/node/parts'
import { expect, it } from 'vitest'
import { testCluster } from '../../../../support/test-authority.ts'
import { dial, identityOf, listen } from '../../support/tls-support.ts'

const HOUR_MS = 3_600_000

it('a verified peer is refused on the same connection once its certificate has expired', async () => {
  const cluster = await testCluster()
  const { clusterId, now } = cluster
  const [manager, worker] = [await cluster.issue({ role: 'manager' }), await cluster.issue({ lifetimeMs: HOUR_MS })]
  const server = await listen(serverContextOptions(identityOf(manager)))
  const arrived = server.nextSocket()
  await dial(server.port, { ...clientContextOptions(identityOf(worker)), servername: 'swarm-manager' })
  const socket = await arrived
  const roots = [cluster.root]
  const at = (instant: number) => peerOf(socket, { roots, clusterId, now: instant })
  const { notBefore, notAfter } = worker.certificate
  expect(at(now)?.nodeId).toBe(worker.nodeId)
  expect(at(notAfter)?.nodeId).toBe(worker.nodeId)
  expect(() => at(notAfter + 1000)).toThrowCode('PEER_EXPIRED')
  expect(() => at(notBefore - 1000)).toThrowCode('PEER_NOT_YET_VALID')
  // The peer is accepted again when the clock is correct again.
  expect(at(now)?.nodeId).toBe(worker.nodeId)
})
