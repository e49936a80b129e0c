import { connect } from 'node:tls'
import {
  clientContextOptions,
  createNodeKey,
  exportPrivateKey,
  type LocalSigner,
  peerOf,
  serverContextOptions,
  systemVerifier,
  type TlsIdentity,
} from 'leastwise/identity/node/parts'
import {
  type Certificate,
  createCsr,
  formatCertificateChain,
  issueCertificate,
  verifyPeerSync,
} from 'leastwise/identity/parts'
import { beforeAll, describe, expect, it } from 'vitest'
import { codeOf } from '../../../../packages/identity/support/forge.ts'
import { type TestCluster, testCluster, testNodeId } from '../../../../support/test-authority.ts'
import { type Forged, forgeries } from '../../../membership/support/intermediate-forgeries.ts'
import {
  DAY,
  deps,
  type IssuingManager,
  issuingManager,
  withManagers,
} from '../../../membership/support/intermediate-support.ts'
import { crossed, rootOfCluster } from '../../../membership/support/rotation-support.ts'
import { dial, echo, identityOf, listen } from '../../support/tls-support.ts'

let cluster: TestCluster
let issuer: IssuingManager
let forged: readonly Forged[]
beforeAll(async () => {
  cluster = await testCluster()
  issuer = await issuingManager({ cluster, grant: withManagers })
  forged = await forgeries(cluster)
})

const identity = (chain: readonly Certificate[], signer: LocalSigner): TlsIdentity => ({
  privateKey: exportPrivateKey(signer),
  certificateChain: formatCertificateChain(chain),
  trustBundle: cluster.root.pem,
})

async function nodeOf(role: 'worker' | 'manager', number: number): Promise<TlsIdentity> {
  const signer = createNodeKey()
  const { authority, intermediate } = issuer
  const grant = { nodeId: testNodeId(number), role, clusterId: cluster.clusterId, lifetimeMs: DAY }
  const leaf = await issueCertificate(authority, await createCsr(signer), grant, deps(Date.now()))
  return identity([leaf, intermediate], signer)
}

describe('leaf and intermediate in TLS', () => {
  it('are accepted on both sides, and by peers whose certificate is from the root', async () => {
    const knownIssuers = () => [issuer.intermediate]
    const trust = { roots: [cluster.root], clusterId: cluster.clusterId, now: Date.now(), knownIssuers }
    const server = await listen(serverContextOptions(await nodeOf('manager', 20)))
    const arrived = server.nextSocket()
    const client = await dial(server.port, clientContextOptions(await nodeOf('worker', 21)))
    expect(client.authorized).toBe(true)
    expect(peerOf(client, trust)).toMatchObject({ nodeId: testNodeId(20), role: 'manager' })
    const seen = await arrived
    expect(peerOf(seen, trust)).toMatchObject({ nodeId: testNodeId(21), role: 'worker' })
    expect(await echo(client, 'hello')).toBe('hello')

    const next = server.nextSocket()
    const direct = await dial(server.port, clientContextOptions(identityOf(await cluster.issue())))
    expect(peerOf(direct, trust)).toMatchObject({ role: 'manager' })
    expect(peerOf(await next, trust)).toMatchObject({ role: 'worker' })

    // Revoking an intermediate also affects connections that are open already.
    const revoking = { ...trust, isRevokedIssuer: ({ serial }: Certificate) => serial === issuer.intermediate.serial }
    expect(() => peerOf(seen, revoking)).toThrowCode('PEER_ISSUER_REVOKED')
    expect(() => peerOf(client, revoking)).toThrowCode('PEER_ISSUER_REVOKED')
  })

  it('are verified with knownIssuers if TLS reports only the leaf to the server', async () => {
    const old = await testCluster({ commonName: 'old' })
    const cross = await crossed(rootOfCluster(cluster), rootOfCluster(old), Date.now())
    const node = await nodeOf('worker', 22)
    const server = await listen(serverContextOptions(identityOf(await old.issue({ role: 'manager' }))))
    const arrived = server.nextSocket()
    const shown = { ...node, certificateChain: node.certificateChain + cross.pem, trustBundle: old.root.pem }
    await dial(server.port, clientContextOptions(shown))
    const seen = await arrived
    const whole = seen.getPeerCertificate.bind(seen)
    seen.getPeerCertificate = (() => whole(false)) as typeof whole
    const trust = { clusterId: cluster.clusterId, now: Date.now() }
    const judged = (...known: readonly Certificate[]) =>
      peerOf(seen, { ...trust, roots: [old.root], knownIssuers: () => known })
    expect(() => judged()).toThrowCode('PEER_UNTRUSTED')
    expect(() => judged(issuer.intermediate)).toThrowCode('PEER_UNTRUSTED')
    expect(() => judged(old.root, cluster.root, cross)).toThrowCode('PEER_UNTRUSTED')
    expect(judged(cross, old.root, issuer.intermediate)).toMatchObject({ nodeId: testNodeId(22), role: 'worker' })
  })

  it('get the expected verdicts from verifyPeerSync and from TLS for each forged chain', async () => {
    for (const { name, chain, signer, ours, openssl } of forged) {
      const options = { roots: [cluster.root], now: Date.now(), clusterId: cluster.clusterId, verifier: systemVerifier }
      expect({ name, ours: codeOf(() => verifyPeerSync(chain, options)) }).toEqual({ name, ours })
      const server = await listen(serverContextOptions(identity(chain, signer)))
      const socket = connect({
        host: '127.0.0.1',
        port: server.port,
        ca: cluster.root.pem,
        servername: 'swarm-manager',
      })
      const outcome = await new Promise<string>((resolve) => {
        socket.once('secureConnect', () => {
          resolve('accepts')
        })
        socket.once('error', () => {
          resolve('refuses')
        })
      })
      socket.destroy()
      expect({ name, openssl: outcome }).toEqual({ name, openssl })
    }
  })
})
