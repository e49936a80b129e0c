import type { DetailedPeerCertificate } from 'node:tls'
import type { Certificate } from 'leastwise/identity/parts'
import { beforeAll, describe, expect, it } from 'vitest'
import { verifyServer } from '../../../../../blocks/mtls/src/tls/peers/manager-check.ts'
import { presentedChain } from '../../../../../blocks/mtls/src/tls/peers/peer-of.ts'
import { MAX_TRUST_BUNDLE_ROOTS } from '../../../../../packages/identity/src/certificate/trust-bundle.ts'
import { type TestCluster, testCluster } from '../../../../support/test-authority.ts'

/** Links certificates as `getPeerCertificate(true)` does. Deno links them in the order in which the peer has sent them. */
const show = (...chain: readonly Certificate[]): DetailedPeerCertificate =>
  chain.reduceRight<object | undefined>(
    (issuerCertificate, { der }) => ({ raw: Buffer.from(der), issuerCertificate }),
    undefined,
  ) as DetailedPeerCertificate

describe('the chain that a peer presents', () => {
  let own: TestCluster
  let other: TestCluster
  let leaf: Certificate
  beforeAll(async () => {
    own = await testCluster()
    other = await testCluster({ clusterId: own.clusterId })
    ;({ certificate: leaf } = await own.issue({ role: 'manager' }))
  })
  const roots = (count: number): Certificate[] => Array<Certificate>(count).fill(other.root)
  const verify = (trusted: Certificate, ...chain: readonly Certificate[]) =>
    verifyServer(show(...chain), { roots: [trusted], clusterId: own.clusterId, now: own.now, role: 'manager' })

  it('may be followed by the roots of a whole bundle, and by no more', () => {
    expect(() => verify(own.root, leaf, ...roots(2 + MAX_TRUST_BUNDLE_ROOTS))).not.toThrow()
    expect(() => presentedChain(show(leaf, ...roots(3 + MAX_TRUST_BUNDLE_ROOTS)))).toThrowCode('PEER_CHAIN_INVALID')
  })

  it('has at most three certificates that are no roots', () => {
    expect(presentedChain(show(leaf, leaf, leaf, own.root))).toHaveLength(3)
    for (const behind of [[leaf], [own.root, leaf]])
      expect(() => presentedChain(show(leaf, leaf, leaf, ...behind))).toThrowCode('PEER_CHAIN_INVALID')
  })

  it('gains no trust from the roots that it has', () => {
    expect(() => verify(other.root, leaf, own.root, own.root, other.root)).toThrowCode('PEER_UNTRUSTED')
  })
})
