import { systemDigest } from 'leastwise/identity/node'
import { type MembershipCommand, membership, type PeerIdentity } from 'leastwise/identity/parts'
import { describe, expect, it, vi } from 'vitest'
import { member } from '../../../../blocks/membership/src/membership/member-authorizer.ts'
import { type TestNode, testCluster } from '../../../support/test-authority.ts'

const { clusterId, issue, now } = await testCluster()
const first = await issue()
const { nodeId } = first
const second = await issue({ nodeId })

const fingerprintOf = ({ certificate }: TestNode): string =>
  Buffer.from(systemDigest.sha256(certificate.der)).toString('hex')

function peerOf(node: TestNode): PeerIdentity {
  const { serial, notBefore, notAfter } = node.certificate
  return { nodeId, role: 'worker', clusterId, serial, notBefore, notAfter, fingerprint: fingerprintOf(node) }
}

function record({ csr, certificate, certificateChain }: TestNode) {
  const { serial, notAfter } = certificate
  return { type: 'record-certificate', nodeId, csr: csr.pem, certificate: certificateChain, serial, notAfter } as const
}

const admit: MembershipCommand = { type: 'admit', nodeId, role: 'worker', csr: first.csr.pem, publicKeyHash: 'a', now }
const renew: MembershipCommand = { type: 'renew', nodeId, csr: second.csr.pem, publicKeyHash: 'b' }
const after = (...commands: readonly MembershipCommand[]) =>
  commands.reduce((state, each) => membership.decide(state, each).reduce(membership.evolve, state), membership.initial)

describe('a certificate that was recorded without a fingerprint', () => {
  it('is identified by its serial number and expiry if member has no digest', () => {
    const authorize = member(() => after(admit, record(first)))
    expect(() => authorize(peerOf(first))).not.toThrow()
    expect(() => authorize(peerOf(second))).toThrowCode('PEER_UNKNOWN')
  })

  it('is not compared with the stored certificate of a later renewal', () => {
    const authorize = member(() => after(admit, record(first), renew, record(second)), { digest: systemDigest })
    expect(() => authorize(peerOf(first))).not.toThrow()
    expect(() => authorize(peerOf(second))).not.toThrow()
    expect(() => authorize({ ...peerOf(second), fingerprint: fingerprintOf(first) })).toThrowCode('PEER_UNKNOWN')
  })
})

it('member uses a recorded fingerprint, and does not hash the stored certificate', () => {
  const sha256 = vi.fn(systemDigest.sha256)
  const state = after(admit, { ...record(first), fingerprint: fingerprintOf(first) })
  const authorize = member(() => state, { digest: { ...systemDigest, sha256 } })
  expect(() => authorize(peerOf(first))).not.toThrow()
  expect(() => authorize({ ...peerOf(first), fingerprint: fingerprintOf(second) })).toThrowCode('PEER_UNKNOWN')
  expect(sha256).not.toHaveBeenCalled()
})
