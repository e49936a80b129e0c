// The first guard uses an object of our parser as it is. So a field that is changed in place switches that guard off.

import { X509Certificate } from 'node:crypto'
import { createNodeKey, systemPorts } from 'leastwise/identity/node'
import * as identity from 'leastwise/identity/parts'
import { describe, expect, it } from 'vitest'
import { crossSignRoot } from '../../../../blocks/external/src/ca/cross-sign.ts'
import { issueOperatorCertificate } from '../../../../blocks/membership/src/operator/issue-operator.ts'
import { encodeSignatureAlgorithm } from '../../../../packages/identity/src/certificate/algorithms.ts'
import { BASIC_CONSTRAINTS } from '../../../../packages/identity/src/certificate/extensions.ts'
import { explicit } from '../../../../packages/identity/src/der/tags.ts'
import { encodeElement, encodeSequence, encodeSigned, TRUE } from '../../../../packages/identity/src/der/writer.ts'
import { encodeCritical, encodeExtension } from '../../../../packages/identity/src/issuing/new-certificate.ts'

const ports = { ...systemPorts, now: Date.now() }
const key = createNodeKey()
let lastSigned = new Uint8Array()
const signer: identity.Signer = {
  keyType: key.keyType,
  publicKey: key.publicKey,
  sign: (tbs) => {
    const signature = key.sign(tbs)
    lastSigned = encodeSigned(tbs, encodeSignatureAlgorithm('ecdsa-sha256'), signature)
    return signature
  },
}
const root = await identity.selfSignedRoot(signer, ports)
const ca = await identity.openAuthority({ certificate: root, signer }, ports)
const lifetimeMs = 3_600_000
const grant = { clusterId: 'c'.repeat(25), nodeId: 'n'.repeat(25), role: 'manager', lifetimeMs } as const
const operator = { clusterId: grant.clusterId, operatorId: 'o'.repeat(25) } as identity.OperatorGrant
const svid = { spiffeId: identity.parseSpiffeId('spiffe://shop.example/db'), commonName: 'db', lifetimeMs }
const manager = await identity.issueCertificate(ca, await identity.createCsr(createNodeKey()), grant, ports)

const ISSUERS: Record<string, (csr: identity.Csr) => Promise<identity.Certificate>> = {
  issueCertificate: (csr) => identity.issueCertificate(ca, csr, grant, ports),
  issueHostCertificate: (csr) => identity.issueHostCertificate(ca, csr, { hosts: ['db'], lifetimeMs }, ports),
  issueSvid: (csr) => identity.issueSvid(ca, csr, svid, ports),
  issueOperatorCertificate: (csr) => issueOperatorCertificate(ca, csr, operator, ports),
  issueIntermediate: (csr) => identity.issueIntermediate(ca, csr, { manager }, ports),
}

/** Returns the key with the extensions of a CA. The last one is cut off, and takes in the true key and extensions. */
function keyWithCaExtensions({ tbs, publicKey }: identity.Certificate): Uint8Array {
  const rest = tbs.subarray(Buffer.from(tbs).indexOf(publicKey))
  const list = encodeSequence(encodeCritical(BASIC_CONSTRAINTS, encodeSequence(TRUE)), encodeExtension('2.999.1', rest))
  return Buffer.concat([publicKey, encodeElement(explicit(3), list).subarray(0, -rest.length)])
}

describe.each(Object.entries(ISSUERS))('%s without the first guard', (_name, issue) => {
  it.each(['p256', 'p384', 'ed25519'] as const)('withholds a CA certificate for a %s key', async (keyType) => {
    const csr = await identity.createCsr(createNodeKey(keyType))
    const honest = await issue(csr)
    expect(honest.publicKey).toEqual(csr.publicKey)

    Object.assign(csr, { publicKey: Buffer.concat([keyWithCaExtensions(honest), csr.publicKey]) })
    await expect(issue(csr)).rejects.toThrowCode('ISSUED_KEY_MISMATCH')
    const withheld = new X509Certificate(lastSigned)
    expect([withheld.ca, withheld.verify(new X509Certificate(root.der).publicKey)]).toEqual([true, true])
  })

  it('withholds a certificate that is not strict DER', async () => {
    const csr = await identity.createCsr(createNodeKey())
    await identity.verifyCsr(csr, ports.verifier)
    Object.assign(csr, { publicKey: Buffer.concat([csr.publicKey, csr.publicKey]) })
    await expect(issue(csr)).rejects.toThrowCode('CERTIFICATE_MALFORMED')
  })
})

it('withholds a cross-signed root whose subject has brought the right key and other extensions', async () => {
  const next = await identity.selfSignedRoot(createNodeKey(), { ...ports, commonName: 'next' })
  const options = { ...ports, root: next, issuer: root, signer, serial: ports.random.bytes(20) }
  const honest = await crossSignRoot(options)
  Object.assign(next.subject, { der: Buffer.concat([next.subject.der, keyWithCaExtensions(honest)]) })
  const refused = crossSignRoot(options)
  await expect(refused).rejects.toThrowCode('ISSUED_EXTENSION_UNEXPECTED')
  await expect(refused).rejects.toThrow('other extensions than its profile')
})
