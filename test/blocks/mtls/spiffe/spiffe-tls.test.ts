import {
  clientContextOptions,
  createNodeKey,
  exportPrivateKey,
  peerOf,
  serverContextOptions,
  svidOf,
  systemDigest,
  systemRandom,
  systemVerifier,
  type TlsIdentity,
} from 'leastwise/identity/node/parts'
import {
  type Certificate,
  createCsr,
  evictionBook,
  federatedRoots,
  federationOf,
  inTrustDomain,
  issueCertificate,
  parseSpiffeId,
  parseTrustDomain,
  type Role,
  type TrustDomainRoots,
  viewOf,
} from 'leastwise/identity/parts'
import { describe, expect, it } from 'vitest'
import { formatSpiffeBundle } from '../../../../packages/identity/src/services/federation/bundle.ts'
import { type TestCluster, testCluster, testClusterId, testNodeId } from '../../../support/test-authority.ts'
import { bookWith, ofNode } from '../../membership/support/eviction-support.ts'
import { issuingManager } from '../../membership/support/intermediate-support.ts'
import { dial, echo, listen } from '../support/tls-support.ts'

const ONE = parseTrustDomain('one.test')
const TWO = parseTrustDomain('two.test')

async function workload(
  cluster: TestCluster,
  id: string,
  trustBundle: string,
  role: Role = 'manager',
): Promise<TlsIdentity> {
  const key = createNodeKey()
  const certificate = await issueCertificate(
    cluster.authority,
    await createCsr(key),
    {
      ...{ nodeId: testNodeId(1), role, clusterId: cluster.clusterId, lifetimeMs: 3_600_000 },
      spiffeId: parseSpiffeId(id),
    },
    { random: systemRandom, now: cluster.now, verifier: systemVerifier, digest: systemDigest },
  )
  return { privateKey: exportPrivateKey(key), certificateChain: certificate.pem, trustBundle }
}

/** Returns two clusters, and the roots that the first cluster trusts after it has received the bundle of the second. */
async function federated(): Promise<{
  readonly one: TestCluster
  readonly two: TestCluster
  readonly bundle: string
  readonly domains: TrustDomainRoots
}> {
  const one = await testCluster({ clusterId: testClusterId(1), commonName: 'one' })
  const two = await testCluster({ clusterId: testClusterId(2), commonName: 'two' })
  const { initial, decide, evolve } = federationOf(ONE)
  const document = formatSpiffeBundle({ sequence: 1n, refreshHintMs: null, roots: [two.root] })
  const state = decide(initial, { type: 'federate', trustDomain: TWO, document, now: one.now }).reduce(evolve, initial)
  const domains = federatedRoots({ trustDomain: ONE, roots: [one.root] }, state)
  return { one, two, bundle: one.root.pem + two.root.pem, domains }
}

describe('workloads of two trust domains over TLS', () => {
  it('prove their ids to each other', async () => {
    const { one, two, bundle, domains } = await federated()
    const server = await listen(serverContextOptions(await workload(one, 'spiffe://one.test/api', bundle)))
    const accepted = server.nextSocket()
    const client = await dial(server.port, clientContextOptions(await workload(two, 'spiffe://two.test/batch', bundle)))
    const now = Date.now()
    const peer = svidOf(await accepted, { domains, now })!
    expect(peer).toMatchObject({ spiffeId: 'spiffe://two.test/batch', trustDomain: 'two.test' })
    inTrustDomain(TWO)(peer)
    expect(svidOf(client, { domains, now })?.spiffeId).toBe('spiffe://one.test/api')
    expect(await echo(client, 'hello')).toBe('hello')
    // A foreign workload is not a node of this cluster, although TLS has accepted it.
    const socket = server.sockets[0]!
    expect(() => peerOf(socket, { roots: [one.root], clusterId: one.clusterId, trustDomain: ONE, now })).toThrowCode(
      'PEER_UNTRUSTED',
    )
    expect(peerOf(client, { roots: [one.root], clusterId: one.clusterId, trustDomain: ONE, now })?.spiffeId).toBe(
      'spiffe://one.test/api',
    )
    expect(peerOf(client, { roots: [one.root], clusterId: one.clusterId, now })).not.toHaveProperty('spiffeId')
  })

  it('cannot claim an id of the other trust domain, although TLS trusts both roots', async () => {
    const { one, two, bundle, domains } = await federated()
    const server = await listen(serverContextOptions(await workload(one, 'spiffe://one.test/api', bundle)))
    const accepted = server.nextSocket()
    await dial(server.port, clientContextOptions(await workload(two, 'spiffe://one.test/admin', bundle)))
    const socket = await accepted
    expect(socket.authorized).toBe(true)
    expect(() => svidOf(socket, { domains, now: Date.now() })).toThrowCode('PEER_UNTRUSTED')
  })

  it('are refused if their intermediate was revoked', async () => {
    const { one, two, bundle, domains } = await federated()
    const { intermediate, authority } = await issuingManager({ cluster: two, grant: { trustDomain: TWO } })
    const below = await workload({ ...two, authority }, 'spiffe://two.test/batch', bundle, 'worker')
    const identity = { ...below, certificateChain: below.certificateChain + intermediate.pem }
    const server = await listen(serverContextOptions(await workload(one, 'spiffe://one.test/api', bundle)))
    const accepted = server.nextSocket()
    await dial(server.port, clientContextOptions(identity))
    const socket = await accepted
    const now = Date.now()
    const trust = { domains, now, knownIssuers: () => [intermediate] }
    expect(svidOf(socket, trust)?.spiffeId).toBe('spiffe://two.test/batch')
    const isRevokedIssuer = ({ serial }: Certificate): boolean => serial === intermediate.serial
    expect(() => svidOf(socket, { ...trust, isRevokedIssuer })).toThrowCode('PEER_ISSUER_REVOKED')
  })

  it('are refused if their node or their certificate was evicted', async () => {
    const { one, two, bundle, domains } = await federated()
    const server = await listen(serverContextOptions(await workload(one, 'spiffe://one.test/api', bundle)))
    const accepted = server.nextSocket()
    await dial(server.port, clientContextOptions(await workload(two, 'spiffe://two.test/batch', bundle)))
    const socket = await accepted
    const now = Date.now()
    const { serial } = svidOf(socket, { domains, now })!
    const { kind: _, ...facts } = ofNode(testNodeId(1), now)
    for (const eviction of [
      ofNode(testNodeId(1), now),
      { ...facts, kind: 'certificate', serial, issuerKeyId: null } as const,
    ]) {
      const evictions = { view: viewOf(bookWith(evictionBook.initial, eviction)) }
      expect(() => svidOf(socket, { domains, now, evictions })).toThrowCode('PEER_EVICTED')
    }
    const others = { view: viewOf(bookWith(evictionBook.initial, ofNode(testNodeId(2), now))) }
    expect(svidOf(socket, { domains, now, evictions: others })?.serial).toBe(serial)
  })

  it('have an identity only if they present a certificate that TLS has verified too', async () => {
    const { one, two, bundle, domains } = await federated()
    const server = await listen(serverContextOptions(await workload(one, 'spiffe://one.test/api', one.root.pem)))
    let accepted = server.nextSocket()
    await dial(server.port, clientContextOptions(await workload(two, 'spiffe://two.test/batch', bundle)))
    const unbelieved = await accepted
    expect(() => svidOf(unbelieved, { domains, now: Date.now() })).toThrowCode('PEER_UNTRUSTED')
    accepted = server.nextSocket()
    await dial(server.port, { ca: one.root.pem, servername: 'swarm-manager' })
    expect(svidOf(await accepted, { domains, now: Date.now() })).toBeNull()
    unbelieved.destroy()
    await new Promise((resolve) => unbelieved.once('close', resolve))
    expect(() => svidOf(unbelieved, { domains, now: Date.now() })).toThrowCode('PEER_DISCONNECTED')
  })
})
