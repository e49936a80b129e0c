import assert from 'node:assert/strict'
import { test } from 'node:test'
import { issueServiceCertificate, verifyService } from 'leastwise/identity'
import { createServer, join, poll, verify } from './cluster.mjs'
import { csrForNewKey, ports } from './fixtures.mjs'

/** The call signs any name. So a real server first checks that the node has a task of this service. */
async function startService(server, node, service) {
  const grant = { service, nodeId: node.nodeId }
  const issued = await issueServiceCertificate(server.cluster, server.keys, await csrForNewKey(), grant, ports)
  const accept = (caller, wanted) =>
    verifyService(caller.chain, { ...ports, ...node.trust, serviceRoots: issued.serviceRoots, ...wanted })
  return { chain: issued.chain, accept }
}

test('a service accepts only the service and the zone that it names', async () => {
  const server = await createServer()
  const node = await join(server, { zone: 'pay' })
  const billing = await startService(server, node, 'billing')
  const web = await startService(server, node, 'web')

  const peer = await billing.accept(web, { service: 'web', zone: 'pay' })

  assert.equal(peer.nodeId, node.nodeId)
  await assert.rejects(billing.accept(web, { service: 'blog' }), { code: 'PEER_WRONG_SPIFFE_ID' })
  await assert.rejects(billing.accept(web, { service: 'web', zone: 'staging' }), { code: 'PEER_WRONG_ZONE' })
  await assert.rejects(verify(web.chain, node.trust), { code: 'PEER_SUBJECT_INVALID' }) // A service is no node.
})

test('the services of an evicted node are refused', async () => {
  const server = await createServer()
  const node = await join(server)
  const evicted = await join(server)
  const billing = await startService(server, node, 'billing')
  const web = await startService(server, evicted, 'web')

  server.run({ type: 'evict', nodeId: evicted.nodeId, now: ports.now() })
  await poll(server, node)

  await assert.rejects(billing.accept(web, { service: 'web' }), { code: 'PEER_EVICTED' })
  await assert.rejects(startService(server, evicted, 'web'), { code: 'NODE_EVICTED' })
})

test('services from before and after the start of a rotation accept each other', async () => {
  const server = await createServer()
  const node = await join(server)
  const billing = await startService(server, node, 'billing')

  await server.addRoot()
  const web = await startService(server, node, 'web')

  await billing.accept(web, { service: 'web' })
  await web.accept(billing, { service: 'billing' })
})
