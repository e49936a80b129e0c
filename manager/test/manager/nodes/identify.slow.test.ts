import type { TLSSocket } from 'node:tls'
import {
  createCsr,
  formatCertificateChain,
  issueCertificate,
  type PeerIdentity,
  parseCertificateChain,
  parseNodeId,
} from 'leastwise/identity'
import { systemClock } from 'leastwise/identity/node'
import {
  clientContextOptions,
  createNodeKey,
  exportPrivateKey,
  serverContextOptions,
  type TlsIdentity,
} from 'leastwise/identity/node/parts'
import { parseTrustDomain } from 'leastwise/identity/parts'
import { memoryLog } from 'leastwise/raftlog'
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import {
  DAY,
  deps,
  type IssuingManager,
  issuingManager,
  leafNamed,
  uri,
} from '../../../../test/blocks/membership/support/intermediate-support.ts'
import { dial, identityOf, listen, type TestServer } from '../../../../test/blocks/mtls/support/tls-support.ts'
import { type TestCluster, testCluster, testNodeId } from '../../../../test/support/test-authority.ts'
import { createPeerIdentifier } from '../../../packages/manager/src/nodes/identify.ts'
import { createPeerAuthorization } from '../../../packages/manager/src/nodes/peer-authorization.ts'
import { createManagerProofVerifier } from '../../../packages/manager/src/server/peers/manager-proofs.ts'
import { decideCluster, emptyCluster, evolveCluster } from '../../../packages/manager/src/state/cluster-decider.ts'
import type { ClusterCommand, ClusterState } from '../../../packages/manager/src/state/cluster-state.ts'
import { buildEvictionCommands } from '../../../packages/manager/src/state/nodes/eviction-commands.ts'
import { openStore } from '../../../packages/manager/src/state/store.ts'

const WORKER = testNodeId(7)
const trustDomain = parseTrustDomain('example.org')

let cluster: TestCluster
let issuer: IssuingManager
beforeAll(async () => {
  cluster = await testCluster()
  issuer = await issuingManager({ cluster, grant: { trustDomain } })
})

interface Leaf {
  readonly identity: TlsIdentity
  readonly orders: readonly ClusterCommand[]
}

/** A certificate of the worker from the intermediate, and what records it. */
async function leaf(type: 'admit' | 'renew', publicKeyHash: string): Promise<Leaf> {
  const signer = createNodeKey()
  const csr = await createCsr(signer)
  const grant = { nodeId: WORKER, role: 'worker', clusterId: cluster.clusterId, lifetimeMs: DAY } as const
  const certificate = await issueCertificate(issuer.authority, csr, grant, deps(cluster.now))
  const certificateChain = formatCertificateChain([certificate, issuer.intermediate])
  const { serial, notAfter } = certificate
  const asked =
    type === 'admit'
      ? ({ type, nodeId: WORKER, role: 'worker', csr: csr.pem, publicKeyHash, now: cluster.now } as const)
      : ({ type, nodeId: WORKER, csr: csr.pem, publicKeyHash } as const)
  return {
    identity: { privateKey: exportPrivateKey(signer), certificateChain, trustBundle: cluster.root.pem },
    orders: [
      { part: 'membership', command: asked },
      {
        part: 'membership',
        command: {
          type: 'record-certificate',
          nodeId: WORKER,
          csr: csr.pem,
          certificate: certificateChain,
          serial,
          notAfter,
        },
        now: cluster.now,
      },
    ],
  }
}

const managerOrders = (nodeId: string, csr: string, certificate: string, serial: string): readonly ClusterCommand[] => [
  {
    part: 'membership',
    command: {
      type: 'admit',
      nodeId: parseNodeId(nodeId),
      role: 'manager',
      csr,
      publicKeyHash: serial,
      now: cluster.now,
    },
  },
  {
    part: 'membership',
    command: {
      type: 'record-certificate',
      nodeId: parseNodeId(nodeId),
      csr,
      certificate,
      serial,
      notAfter: cluster.now + DAY,
    },
  },
]

/** A manager's door in front of a cluster with two managers and a worker, whose certificates are from the intermediate of one of them. */
async function scene() {
  const [first, second] = [await leaf('admit', 'a'.repeat(64)), await leaf('renew', 'b'.repeat(64))]
  const other = await cluster.issue({ role: 'manager', nodeId: testNodeId(8) })
  let state: ClusterState = emptyCluster
  const order = (...orders: readonly ClusterCommand[]): void => {
    state = decideCluster(state, orders).reduce(evolveCluster, state)
  }
  for (const { nodeId, csr, certificateChain, certificate } of [issuer.manager, other])
    order(...managerOrders(nodeId, csr.pem, certificateChain, certificate.serial))
  const { pem: certificate, serial, notAfter } = issuer.intermediate
  const made = { managerId: issuer.manager.nodeId, csr: 'the request' }
  const proof = { statement: new Uint8Array(0), signature: new Uint8Array(0), chain: '' }
  order({ part: 'issuers', command: { type: 'request', ...made, proof, now: cluster.now } })
  order({ part: 'issuers', command: { type: 'record', ...made, certificate, serial, notAfter } })
  order(...first.orders)
  const roots = [cluster.root]
  const { clusterId } = cluster
  const door = createPeerIdentifier({ state: () => state, clusterId, trustedRoots: () => roots, now: Date.now })
  const standing = createPeerAuthorization(clusterId, () => state.membership, door.issuerCounts)
  const server: TestServer = await listen({
    ...serverContextOptions(identityOf(other)),
    requestCert: true,
    rejectUnauthorized: false,
  })
  const arrive = async (identity: TlsIdentity): Promise<TLSSocket> => {
    const arrived = server.nextSocket()
    await dial(server.port, { ...clientContextOptions(identity), servername: 'swarm-manager' })
    return await arrived
  }
  const enter = async (identity: TlsIdentity): Promise<PeerIdentity | null> => {
    const peer = door.identify(await arrive(identity))
    if (peer !== null) standing.arrived(peer)
    return peer
  }
  return {
    first,
    second,
    order,
    enter,
    door,
    standing,
    readState: () => state,
    evict: (nodeId = issuer.manager.nodeId) => {
      order(...buildEvictionCommands(state, nodeId, 'gone', Date.now()))
    },
  }
}

describe('a node whose issuing intermediate was revoked', () => {
  it('the node is disconnected, and may reconnect only to renew its certificate', async () => {
    const { first, enter, standing, evict } = await scene()
    const before = (await enter(first.identity))!
    standing.authorize(before)
    standing.authorizeConnection(before)
    evict()
    expect(() => {
      standing.authorize(before)
    }).toThrowCode('PEER_ISSUER_REVOKED')
    expect(() => {
      standing.authorizeConnection(before)
    }).toThrowCode('PEER_ISSUER_REVOKED')
    const again = (await enter(first.identity))!
    expect(again.nodeId).toBe(WORKER)
    expect(() => {
      standing.authorize(again)
    }).toThrowCode('PEER_ISSUER_REVOKED')
    standing.authorizeRenewal(again)
    standing.authorizeConnection(again)
  })

  it('the node is treated as anonymous unless the node presents its most recently issued certificate', async () => {
    const { first, second, order, enter, evict } = await scene()
    order(...second.orders)
    evict()
    expect(await enter(first.identity)).toBeNull()
    expect((await enter(second.identity))?.nodeId).toBe(WORKER)
  })

  it('the node is treated as anonymous while its renewal request is waiting to be signed', async () => {
    const { first, second, order, enter, evict } = await scene()
    order(second.orders[0]!)
    evict()
    expect(await enter(first.identity)).toBeNull()
  })

  it("a forged certificate with the node's serial number is treated as anonymous", async () => {
    const { first, enter, evict } = await scene()
    const thief = await leaf('renew', 'c'.repeat(64))
    const signer = createNodeKey()
    const [genuine] = parseCertificateChain(first.identity.certificateChain)
    const twin = await issuer.forge({
      subject: genuine!.subject.der,
      publicKey: signer.publicKey,
      serial: Uint8Array.from(Buffer.from(genuine!.serial, 'hex')),
      extensions: leafNamed(issuer.intermediate, ['swarm-worker', `${WORKER}.${cluster.clusterId}`]),
    })
    const forged: TlsIdentity = {
      privateKey: exportPrivateKey(signer),
      certificateChain: formatCertificateChain([twin, issuer.intermediate]),
      trustBundle: cluster.root.pem,
    }
    // Until the manager is removed nothing tells them apart.
    expect((await enter(thief.identity))?.nodeId).toBe(WORKER)
    expect((await enter(forged))?.nodeId).toBe(WORKER)
    evict()
    await expect(enter(thief.identity)).rejects.toThrowCode('PEER_ISSUER_REVOKED')
    // Whoever has an old number is nobody: as such he fetches what everybody may, and renews nothing.
    expect(await enter(forged)).toBeNull()
  })
})

describe("a manager's check of the signer of a request proof", () => {
  it.each([
    ['the node', 'PEER_EVICTED', WORKER],
    ['the manager that has issued its certificate', 'PEER_ISSUER_REVOKED', undefined],
  ])('refuses a node after the eviction of %s, with %s', async (_whom, code, evicted) => {
    const { first, door, standing, readState, evict } = await scene()
    const stopping = new AbortController()
    onTestFinished(() => {
      stopping.abort()
    })
    const roots = [cluster.root]
    const { peerOfChain } = createManagerProofVerifier({
      origins: [],
      store: { ...(await openStore(memoryLog())), state: readState },
      identifying: door,
      standing,
      logLag: { check: () => undefined },
      roots: { present: () => roots, formerRootsDrain: () => false },
      clock: systemClock,
      lastUse: undefined,
      announce: () => undefined,
      signal: stopping.signal,
    })
    const [certificate] = parseCertificateChain(first.identity.certificateChain)
    const check = () => peerOfChain([certificate!, issuer.intermediate], Date.now())
    expect(check().nodeId).toBe(WORKER)
    evict(evicted)
    expect(check).toThrowCode(code)
  })
})

describe('a node certificate with the SPIFFE ID of another node', () => {
  it('is refused in a TLS handshake, and as the chain of a proof', async () => {
    const { order, enter, door } = await scene()
    order({ part: 'spiffe', command: { type: 'set-trust-domain', trustDomain } })
    const { forge, intermediate } = issuer
    const nodeId = testNodeId(1)
    const signer = createNodeKey()
    const chainWithIdOf = async (named: string) => {
      const names = ['swarm-worker', `${nodeId}.${cluster.clusterId}`, uri(`spiffe://example.org/node/${named}`)]
      return [await forge({ publicKey: signer.publicKey, extensions: leafNamed(intermediate, names) }), intermediate]
    }
    const [own, foreign] = [await chainWithIdOf(nodeId), await chainWithIdOf(WORKER)]
    const connect = async (chain: typeof own) =>
      await enter({
        privateKey: exportPrivateKey(signer),
        certificateChain: formatCertificateChain(chain),
        trustBundle: cluster.root.pem,
      })
    expect([await connect(own), door.verifyChain(own, [cluster.root])]).toMatchObject([{ nodeId }, { nodeId }])
    await expect(connect(foreign)).rejects.toThrowCode('PEER_SPIFFE_ID_INVALID')
    expect(() => door.verifyChain(foreign, [cluster.root])).toThrowCode('PEER_SPIFFE_ID_INVALID')
  })
})
