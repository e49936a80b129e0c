import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clusterNodes } from 'leastwise/identity'
import { createServer, join, poll, verify } from './cluster.mjs'
import { ports } from './fixtures.mjs'

const finish = (server) => server.run({ type: 'finish-rotation', now: ports.now() })

/** At its first poll, a node gets the new root and a certificate from it. At the second, it confirms both. */
async function pollTwice(server, node) {
  await poll(server, node)
  await poll(server, node)
}

test('nodes accept each other during a rotation, and the old root ends with it', async () => {
  const server = await createServer()
  const early = await join(server)
  const late = await join(server)
  const oldChain = late.chain

  await server.addRoot()
  await pollTwice(server, early)
  await verify(early.chain, late.trust)
  await verify(late.chain, early.trust)
  await pollTwice(server, late)
  finish(server)
  server.keys.shift() // Nothing needs the old key now.

  await poll(server, early)
  await verify(late.chain, early.trust)
  await assert.rejects(verify(oldChain, early.trust), { code: 'PEER_UNTRUSTED' })
})

test('a rotation waits for a silent node until you evict it', async () => {
  const server = await createServer()
  const silent = await join(server)
  await server.addRoot()

  assert.throws(() => finish(server), { code: 'ROTATION_INCOMPLETE' })
  const [{ nodeId }] = clusterNodes(server.cluster, ports).filter((node) => node.delaysRotation)
  assert.equal(nodeId, silent.nodeId)

  server.run({ type: 'evict', nodeId, now: ports.now() })
  finish(server)
  assert.equal(server.cluster.isRotating, false)
})

test('a lost answer locks no node out', async () => {
  const server = await createServer()
  const node = await join(server)
  await server.addRoot()

  await poll(server, { ...node }) // The node itself sees nothing of this poll.

  assert.throws(() => finish(server), { code: 'ROTATION_INCOMPLETE' })
  await pollTwice(server, node)
  finish(server)
  await poll(server, node)
})
