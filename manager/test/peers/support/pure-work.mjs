// Stores what the pure calls make of untidy input, or opens it, with the release that is installed beside this file.
//
//   node pure-work.mjs write|read
import assert from 'node:assert/strict'
import { createPrivateKey } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { deserialize, serialize } from 'node:v8'
import * as identity from 'leastwise/identity'
import * as node from 'leastwise/identity/node'
import { openEnvelope } from 'leastwise/raftlog'
import { fileKeyStore, nodeCipherSuite } from 'leastwise/raftlog/node'
import * as secrets from 'leastwise/secrets'
import * as tokens from 'leastwise/tokens'

const clusterId = 'c'.repeat(25)
const log = { clusterId, logId: 'log', keys: fileKeyStore('keys'), suite: nodeCipherSuite, random: node.systemRandom }
const { initial, decide, evolve } = secrets.secretCatalogue
const untidy = (text) => Buffer.from(`\ufeff\n ${text}\n`.replaceAll('\n', ' \r\n'))

async function write() {
  const ports = node.systemPorts
  const keyFile = untidy(
    createPrivateKey(node.exportPrivateKey(node.createNodeKey(), 'pem')).export({ format: 'pem', type: 'sec1' }),
  )
  const signer = node.openSigner(keyFile)
  const rootFile = untidy((await identity.selfSignedRoot(signer, ports)).pem)
  const ca = await identity.openAuthority({ certificate: rootFile, signer }, ports)
  const csrFile = untidy((await identity.createCsr(node.createNodeKey())).pem)
  const grant = { clusterId, nodeId: clusterId, role: 'worker', zone: undefined, lifetimeMs: 3_600_000 }
  const minted = tokens.mintJoinToken(
    tokens.tokenRegistry.initial,
    { role: 'worker' },
    { ...ports, trustBundle: rootFile },
  )
  const events = []
  for (const command of [
    { type: 'create', id: 'db', name: 'db', value: new secrets.Secret('first'), now: 1 },
    { type: 'update', id: 'db', value: 'grün', now: 2 },
    { type: 'grant', taskId: 'web', nodeId: 'n1', references: [{ secretId: 'db', target: 'password' }] },
  ])
    events.push(...decide(events.reduce(evolve, initial), command))
  const unlockKey = node.generateUnlockKey()
  const envelope = await openEnvelope({ ...log, unlockKey: untidy(unlockKey), create: true })
  await (await node.openCa({ directory: 'ca', root: rootFile, key: keyFile })).close()
  return {
    root: identity.parseTrustBundle(rootFile).pem,
    key: node.exportPrivateKey(signer),
    csr: identity.parseCsr(csrFile).pem,
    leaf: (await identity.issueCertificate(ca, csrFile, grant, ports)).pem,
    token: tokens.parseJoinToken(untidy(minted.token)).token,
    tokenEvents: JSON.stringify(minted.events),
    events: events.map(secrets.encodeCatalogueEvent),
    set: secrets.encodeAssignmentSet(secrets.completeSet(secrets.assignmentsOf(events.reduce(evolve, initial), 'n1'))),
    unlockKey,
    record: envelope.encrypt('a', Uint8Array.of(42)),
  }
}

async function read({ root, key, csr, leaf, token, tokenEvents, events, set, unlockKey, record }) {
  const ports = { now: Date.now(), random: node.systemRandom, digest: node.systemDigest, verifier: node.systemVerifier }
  const { roots } = identity.parseTrustBundle(root)
  await identity.openAuthority({ certificate: roots[0], signer: node.openSigner(key) }, ports)
  await identity.verifyPeer(identity.parseCertificateChain(leaf), { ...ports, roots, clusterId })
  const registry = JSON.parse(tokenEvents).reduce(tokens.tokenRegistry.evolve, tokens.tokenRegistry.initial)
  tokens.redeemJoinToken(registry, token, { ...ports, trustBundle: root, csr: identity.parseCsr(csr) })
  const catalogue = events.map(secrets.decodeCatalogueEvent).reduce(evolve, initial)
  for (const one of [secrets.decodeAssignmentSet(set), secrets.completeSet(secrets.assignmentsOf(catalogue, 'n1'))]) {
    const hold = secrets.createHold()
    const [{ references }] = hold.apply(one).updated
    assert.equal(secrets.planDelivery('web', references, null).files[0].mode, 0o400)
    const value = await hold.reader('web').read('db', { signal: new AbortController().signal })
    assert.equal(
      value.expose((bytes) => Buffer.from(bytes).toString()),
      'grün',
    )
  }
  assert.deepEqual((await openEnvelope({ ...log, unlockKey })).decrypt('a', record), Uint8Array.of(42))
  const ca = await node.openCa({ directory: 'ca', key })
  assert.equal(ca.trustBundle, roots[0].pem)
  await ca.close()
  console.log('all opened')
}

if (process.argv[2] === 'write') writeFileSync('stored', serialize(await write()))
else await read(deserialize(readFileSync('stored')))
