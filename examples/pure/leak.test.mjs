import assert from 'node:assert/strict'
import { test } from 'node:test'
import { issueCertificate, openAuthority } from 'leastwise/identity'
import { createServer, join, poll, verify } from './cluster.mjs'
import { clusterId, csrForNewKey, HOUR_MS, ports } from './fixtures.mjs'

/** Whoever has the key of the root can sign a certificate with any id. */
async function forge(server, nodeId) {
  const ca = await openAuthority({ certificate: server.cluster.trustBundle, signer: server.keys[0] }, ports)
  const grant = { clusterId, nodeId, role: 'worker', lifetimeMs: HOUR_MS }
  return (await issueCertificate(ca, await csrForNewKey(), grant, ports)).pem
}

test('after a leak, a forged certificate neither confirms nor renews', async () => {
  const server = await createServer()
  const node = await join(server)
  const forged = await forge(server, node.nodeId)

  await server.addRoot({ exposed: true })

  const peer = await verify(forged, server.cluster.trust) // The signature is right, so this call passes.
  assert.throws(() => server.run({ type: 'confirm', peer, receipt: node.trust.receipt }), { code: 'PEER_UNKNOWN' })
  await assert.rejects(server.certify(await csrForNewKey(), peer), { code: 'NODE_UNKNOWN' })
  await poll(server, node)
})

test('after a leak, a server needs a new id', async () => {
  const server = await createServer()
  const manager = await join(server, { role: 'manager' })

  await server.addRoot({ exposed: true })

  await assert.rejects(poll(server, manager), { code: 'PEER_WRONG_ROLE' })
  await join(server, { role: 'manager' })
})

test('drop-root ends the leaked root at once, and locks out each late node', async () => {
  const server = await createServer()
  const early = await join(server)
  const late = await join(server)
  const forged = await forge(server, early.nodeId)
  await server.addRoot({ exposed: true })
  await poll(server, early)

  server.run({ type: 'drop-root', root: server.cluster.trustBundle, now: ports.now() })

  await poll(server, early)
  await assert.rejects(verify(forged, early.trust), { code: 'PEER_UNTRUSTED' })
  await assert.rejects(poll(server, late), { code: 'PEER_UNTRUSTED' })
})
