import assert from 'node:assert/strict'
import { test } from 'node:test'
import { issueCrl, verifyEvictionList } from 'leastwise/identity'
import { createServer, join, poll, verify } from './cluster.mjs'
import { csrForNewKey, HOUR_MS, ports } from './fixtures.mjs'

const evict = (server, { nodeId }) => server.run({ type: 'evict', nodeId, now: ports.now() })

test('the server refuses an evicted node at once, and another node after its next poll', async () => {
  const server = await createServer()
  const node = await join(server)
  const evicted = await join(server)

  evict(server, evicted)

  await assert.rejects(verify(evicted.chain, server.cluster.trust), { code: 'PEER_EVICTED' })
  await verify(evicted.chain, node.trust)
  await poll(server, node)
  await assert.rejects(verify(evicted.chain, node.trust), { code: 'PEER_EVICTED' })
})

test('an evicted id never returns, even after a snapshot in JSON', async () => {
  const server = await createServer()
  const evicted = await join(server)
  evict(server, evicted)

  server.cluster = JSON.parse(JSON.stringify(server.cluster))

  const grant = { nodeId: evicted.nodeId, role: 'worker' }
  await assert.rejects(server.certify(await csrForNewKey(), grant), { code: 'NODE_EVICTED' })
})

test('a node refuses an older list', async () => {
  const server = await createServer()
  const node = await join(server)
  const olderList = await server.list()
  evict(server, await join(server))
  await poll(server, node)

  const taking = verifyEvictionList(olderList, { ...ports, ...node.trust })

  await assert.rejects(taking, { code: 'EVICTION_LIST_ROLLED_BACK' })
})

test('after a day without a list, a node accepts only a server', async () => {
  const server = await createServer()
  const node = await join(server)
  const manager = await join(server, { role: 'manager' })

  const tomorrow = { ...node.trust, now: ports.now() + 25 * HOUR_MS }

  await assert.rejects(verify(node.chain, tomorrow), { code: 'EVICTIONS_STALE' })
  await verify(manager.chain, { ...tomorrow, role: 'manager' })
})

test('the CRL for other software lists the certificate of an evicted node', async () => {
  const server = await createServer()
  const nodes = [await join(server), await join(server)]
  const peers = await Promise.all(nodes.map(({ chain }) => verify(chain, server.cluster.trust)))
  evict(server, nodes[0])

  const crl = await issueCrl(server.cluster, server.keys, ports)

  const hex = Buffer.from(crl.replaceAll(/-----.+-----/g, ''), 'base64').toString('hex')
  assert.ok(hex.includes(peers[0].serial))
  assert.ok(!hex.includes(peers[1].serial))
})
