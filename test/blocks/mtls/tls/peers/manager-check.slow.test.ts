import { once } from 'node:events'
import type { ConnectionOptions } from 'node:tls'
import {
  anonymousContextOptions,
  clientContextOptions,
  createNodeKey,
  exportPrivateKey,
  hotTls,
  type LocalSigner,
  type ManagerTrust,
  openSigner,
  peerOf,
  serverContextOptions,
  type TlsIdentity,
} from 'leastwise/identity/node/parts'
import {
  type Certificate,
  createCsr,
  evictionBook,
  formatCertificateChain,
  issueCertificate,
  viewOf,
} from 'leastwise/identity/parts'
import { beforeAll, describe, expect, it, vi } from 'vitest'
import { verifyServer } from '../../../../../blocks/mtls/src/tls/peers/manager-check.ts'
import { authorityKeyId, LEAF, subjectKeyId } from '../../../../packages/identity/support/forge.ts'
import {
  type TestCluster,
  type TestNode,
  testCluster,
  testClusterId,
  testNodeId,
} from '../../../../support/test-authority.ts'
import { bookWith, ofNode } from '../../../membership/support/eviction-support.ts'
import { DAY, deps, issuingManager, subjectOf, withManagers } from '../../../membership/support/intermediate-support.ts'
import { dial, identityOf, listen } from '../../support/tls-support.ts'

let cluster: TestCluster
let manager: TestNode
let worker: TestNode
beforeAll(async () => {
  cluster = await testCluster()
  ;[manager, worker] = [await cluster.issue({ role: 'manager' }), await cluster.issue()]
})

const serverOf = async (chain: readonly Certificate[], signer: LocalSigner): Promise<number> => {
  const identity = {
    privateKey: exportPrivateKey(signer),
    certificateChain: formatCertificateChain(chain),
    trustBundle: cluster.root.pem,
  }
  return (await listen(serverContextOptions(identity))).port
}

/** Connects each kind of client to the server at `port`. Returns `believed` or the error code for each. */
async function judged(port: number, trust: ManagerTrust = {}): Promise<readonly string[]> {
  const clients: readonly ConnectionOptions[] = [
    clientContextOptions(identityOf(worker), 'swarm-manager', trust),
    anonymousContextOptions(worker.trustBundle, 'swarm-manager', trust),
    ...(trust.evictions === undefined ? [hotTls(identityOf(worker)).clientOptions()] : []),
  ]
  const said: string[] = []
  for (const options of clients)
    said.push(
      await dial(port, options).then(
        () => 'believed',
        (error: unknown) => (error as { code: string }).code,
      ),
    )
  return said
}

describe('a server that poses as a manager', () => {
  it('is refused if an intermediate for workers has signed its certificate', async () => {
    const { clusterId } = cluster
    const { forge, intermediate } = await issuingManager({ cluster, managerNumber: 901 })
    const signer = createNodeKey()
    // Name constraints do not cover the subject, but TLS uses the subject if there are no alternative names.
    const leaf = await forge({
      subject: subjectOf(clusterId, 'swarm-manager', 'swarm-manager'),
      publicKey: signer.publicKey,
      extensions: [...LEAF, subjectKeyId(new Uint8Array(20).fill(7)), authorityKeyId(intermediate.subjectKeyId!)],
    })
    const port = await serverOf([leaf, intermediate], signer)
    const tlsAlone = { ca: cluster.root.pem, servername: 'swarm-manager', ALPNProtocols: ['h2'] }
    expect((await dial(port, tlsAlone)).authorized).toBe(true)
    expect(new Set(await judged(port))).toEqual(new Set(['PEER_SUBJECT_INVALID']))
  })

  it('is refused if it is a worker, even if TLS has not checked its name', async () => {
    const port = await serverOf([worker.certificate], openSigner(worker.privateKey))
    const socket = await dial(port, { ca: cluster.root.pem, checkServerIdentity: () => undefined })
    const rules = { roots: [cluster.root], clusterId: cluster.clusterId, now: Date.now() }
    const presented = socket.getPeerCertificate(true)
    expect(() => verifyServer(presented, { ...rules, role: 'manager' })).toThrowCode('PEER_WRONG_ROLE')
    expect(() => verifyServer(presented, { ...rules, role: 'worker' }, { nodeId: worker.nodeId })).not.toThrow()
  })

  it('is refused if it is a manager of another cluster under the same root', async () => {
    const signer = createNodeKey()
    const grant = { nodeId: testNodeId(70), role: 'manager', clusterId: testClusterId(9), lifetimeMs: DAY } as const
    const leaf = await issueCertificate(cluster.authority, await createCsr(signer), grant, deps(Date.now()))
    const port = await serverOf([leaf], signer)
    // A joining client does not know the cluster id yet.
    expect(await judged(port)).toEqual(['PEER_WRONG_CLUSTER', 'believed', 'PEER_WRONG_CLUSTER'])
    expect(await judged(port, { clusterId: cluster.clusterId })).toContain('PEER_WRONG_CLUSTER')
    expect(await judged(port, { clusterId: cluster.clusterId })).not.toContain('believed')
  })

  it('is refused if it was evicted, or if an evicted manager has signed its certificate', async () => {
    const { port } = await listen(serverContextOptions(identityOf(manager)))
    const issuing = await issuingManager({ cluster, managerNumber: 902, grant: withManagers })
    const signer = createNodeKey()
    const grant = { nodeId: testNodeId(71), role: 'manager', clusterId: cluster.clusterId, lifetimeMs: DAY } as const
    const leaf = await issueCertificate(issuing.authority, await createCsr(signer), grant, deps(Date.now()))
    const below = await serverOf([leaf, issuing.intermediate], signer)
    const nobody = { evictions: { view: viewOf(evictionBook.initial) } }
    expect([...(await judged(port, nobody)), ...(await judged(below, nobody))]).toEqual(Array(4).fill('believed'))
    const now = Date.now()
    const book = bookWith(evictionBook.initial, ofNode(manager.nodeId, now), ofNode(issuing.manager.nodeId, now))
    const both = { evictions: { view: viewOf(book) } }
    expect(await judged(port, both)).toEqual(['PEER_EVICTED', 'PEER_EVICTED'])
    expect(await judged(below, both)).toEqual(['PEER_ISSUER_REVOKED', 'PEER_ISSUER_REVOKED'])
  })
})

describe('a connection', () => {
  it('closes when the certificate of its peer expires, by the clock that verified the peer', async () => {
    const { nextSocket, port } = await listen(serverContextOptions(identityOf(manager)))
    const arrived = nextSocket()
    const client = await dial(port, clientContextOptions(identityOf(worker)))
    const seen = await arrived
    const gone = once(client, 'close')
    const trust = { roots: [cluster.root], clusterId: cluster.clusterId }
    expect(peerOf(seen, { ...trust, now: worker.certificate.notAfter - 100 })?.nodeId).toBe(worker.nodeId)
    await gone
    expect(seen.destroyed).toBe(true)
  })

  it('of hotTls closes when the certificate of its peer expires, even without a gate', async () => {
    const life = { lifetimeMs: 2000, backdateMs: 0 }
    const short = await cluster.issue({ ...life, now: Date.now() })
    const hot = hotTls(identityOf(manager))
    const server = await listen(hot.serverOptions())
    hot.serve(server.server)
    const identity: TlsIdentity = identityOf(short)
    const client = await dial(server.port, clientContextOptions(identity))
    await once(client, 'close')
    expect(Date.now()).toBeGreaterThan(short.certificate.notAfter)
    await vi.waitFor(
      () => {
        expect(hot.connections().open).toBe(0)
      },
      { timeout: 20_000 },
    )
  })
})
