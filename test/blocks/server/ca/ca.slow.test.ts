import { createPrivateKey, X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Ca, createNodeKey, openCa, systemRandom, systemVerifier } from 'leastwise/identity/node'
import { parseCertificate, parseCsr, selfSignedRoot } from 'leastwise/identity/parts'
import { defaultCrypto, toPkcs10, toX509Certificate, toX509Crl } from 'leastwise/identity/x509'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { describe, expect, it } from 'vitest'
import { createCrl } from '../../../../blocks/membership/src/eviction/crl-from-evictions.ts'
import { parseNodeSubject } from '../../../../packages/identity/src/certificate/names/node-identity.ts'
import { manualClock } from '../../../support/manual-clock.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { testCluster } from '../../../support/test-authority.ts'
import { newCsr, newGrant, testCa, wrong } from '../../machine/support.ts'

const DAY_MS = 86_400_000
const P256 = { name: 'ECDSA', namedCurve: 'P-256' }

async function expectSigns(ca: Ca): Promise<void> {
  const leaf = new X509Certificate(await ca.sign(await newCsr(), newGrant()))
  expect(leaf.verify(new X509Certificate(ca.trustBundle).publicKey)).toBe(true)
}

const serialsIn = async (ca: Ca): Promise<readonly string[]> =>
  toX509Crl(await ca.crl())
    .entries.map(({ serialNumber }) => serialNumber)
    .toSorted()

describe('ca.sign', () => {
  it('refuses a grant with a field that it would ignore, and a peer of another CA', async () => {
    const [ca, other, csr] = [await testCa(), await testCa(), await newCsr()]
    for (const field of ['lifetime', 'ttlMs', 'dnsNames'])
      await expect(ca.sign(csr, { ...newGrant(), [field]: 10_000 })).rejects.toThrow(`no option "${field}"`)
    const peer = { ...newGrant(), clusterId: other.clusterId }
    await expect(ca.sign(csr, peer)).rejects.toThrowCode('PEER_WRONG_CLUSTER')
    expect(await other.sign(csr, peer)).toContain('BEGIN CERTIFICATE')
  })

  it('signs nothing before its root is valid', async () => {
    const [directory, clock] = [tempDir(), manualClock()]
    await (await openCa({ directory, clock: { ...clock, now: () => clock.now() + 30 * DAY_MS } })).close()
    const ca = await testCa({ directory, clock })
    await expect(ca.sign(await newCsr(), newGrant())).rejects.toThrowCode('TRUST_BUNDLE_ROOT_INVALID')
    await clock.advance(30 * DAY_MS)
    await expectSigns(ca)
  })

  it('takes the key from the request and all else from the grant', async () => {
    const clock = manualClock()
    const [ca, csr, grant] = [await testCa({ clock }), await newCsr(), newGrant('manager')]
    const leaf = parseCertificate(await ca.sign(csr, grant))
    expect(parseNodeSubject(leaf.subject)).toEqual({ ...grant, clusterId: ca.clusterId })
    expect([leaf.publicKey, leaf.notAfter]).toEqual([parseCsr(csr).publicKey, clock.now() + 90 * DAY_MS])
    expect(parseCertificate(await ca.sign(csr, { ...grant, lifetimeMs: 60_000 })).notAfter).toBe(clock.now() + 60_000)
  })

  it('reads a request in each form, and the result converts to an X509Certificate', async () => {
    const [ca, csr] = [await testCa(), parseCsr(await newCsr())]
    const messy = `Certificate Request:\r\n${csr.pem.replaceAll('\n', '\r\n')}`
    for (const form of [csr, csr.der, toPkcs10(csr), messy, Buffer.from(`\ufeff${messy}`)]) {
      const certificate = toX509Certificate(await ca.sign(form, newGrant()))
      expect(new Uint8Array(certificate.publicKey.rawData)).toEqual(csr.publicKey)
      expect(certificate.issuer).toBe(toX509Certificate(ca.trustBundle).subject)
    }
  })

  it('names the parser that a conversion to the library needs', async () => {
    const pem = await newCsr()
    expect(() => toPkcs10(pem as never)).toThrow(/toPkcs10: csr must be a result of parseCsr/)
    expect(() => toX509Certificate(Buffer.from(pem) as never)).toThrow(/a result of parseCertificate/)
  })

  it('refuses wrong values and forged requests, and stores nothing', async () => {
    const directory = tempDir()
    const [ca, csr, grant] = [await testCa({ directory }), await newCsr(), newGrant()]
    const before = readFileSync(join(directory, 'ca.state'))
    for (const bad of [
      undefined,
      Promise.resolve(grant),
      { role: 'worker' },
      { ...grant, role: 'admin' },
      { ...grant, nodeId: 'web-1' },
      { ...grant, lifetimeMs: '1h' },
    ])
      await expect(ca.sign(csr, wrong(bad))).rejects.toThrow(TypeError)
    for (const bad of [undefined, 7, { csr }, [csr]])
      await expect(ca.sign(wrong(bad), grant)).rejects.toThrow(TypeError)
    await expect(ca.evict(wrong(grant))).rejects.toThrow(TypeError)
    await expect(ca.sign(ca.trustBundle, grant)).rejects.toThrowCode('CSR_MALFORMED')
    await expect(ca.sign('A'.repeat(1_000_000), grant)).rejects.toThrowCode('CSR_TOO_LARGE')
    await expect(ca.sign(csr, { ...grant, lifetimeMs: 3600 })).rejects.toThrowCode('LIFETIME_TOO_SHORT')
    const forged = parseCsr(csr).der.slice()
    forged[forged.length - 1]! ^= 1
    await expect(ca.sign(forged, grant)).rejects.toThrowCode('CSR_SIGNATURE_INVALID')
    expect(readFileSync(join(directory, 'ca.state'))).toEqual(before)
  })

  it('refuses to change the role of a node, and limits its renewals', async () => {
    const clock = manualClock()
    const [ca, csr, grant] = [await testCa({ clock }), await newCsr(), newGrant()]
    for (let count = 0; count < 16; count += 1) await ca.sign(await newCsr(), grant)
    await expect(ca.sign(csr, grant)).rejects.toThrowCode('RENEWALS_TOO_MANY')
    await clock.advance(45 * DAY_MS)
    await expect(ca.sign(csr, { ...grant, role: 'manager' })).rejects.toThrowCode('NODE_EXISTS')
    await ca.sign(csr, grant)
  })

  it('limits a certificate to the expiry of the root, and signs nothing after that', async () => {
    const clock = manualClock()
    const ca = await testCa({ clock })
    const { notAfter } = parseCertificate(ca.trustBundle)
    await clock.advance(notAfter - clock.now() - DAY_MS)
    expect(parseCertificate(await ca.sign(await newCsr(), newGrant())).notAfter).toBe(notAfter)
    await clock.advance(DAY_MS)
    await expect(ca.sign(await newCsr(), newGrant())).rejects.toThrowCode('LIFETIME_EXCEEDS_ISSUER')
  })
})

describe('ca.evict', () => {
  it('revokes each certificate of the node, and never signs for it again', async () => {
    const options = { directory: tempDir(), clock: manualClock() }
    const [first, csr, grant] = [await testCa(options), await newCsr(), newGrant()]
    const issued = [await first.sign(csr, grant), await first.sign(await newCsr(), grant)]
    await first.sign(csr, newGrant())
    expect(await serialsIn(first)).toEqual([])
    await first.close()

    const second = await testCa(options)
    expect([await second.evict(grant.nodeId), await second.evict(grant.nodeId)]).toEqual([
      { revoked: 2 },
      { revoked: 0 },
    ])
    // Locking writes a snapshot.
    const unlockKey = generateUnlockKey()
    await second.lock({ unlockKey })
    await second.close()

    const third = await testCa({ ...options, unlockKey })
    expect(await serialsIn(third)).toEqual(issued.map((pem) => parseCertificate(pem).serial).toSorted())
    await options.clock.advance(100 * DAY_MS)
    await third.lock({ unlockKey })
    await third.close()

    const last = await testCa({ ...options, unlockKey })
    expect(await serialsIn(last)).toEqual([])
    await expect(last.sign(csr, grant)).rejects.toThrowCode('NODE_EVICTED')
  })

  it('refuses a signing request for the node that is still in progress', async () => {
    const [ca, csr, grant] = [await testCa(), await newCsr(), newGrant()]
    const signing = ca.sign(csr, grant)
    await ca.evict(grant.nodeId)
    await expect(signing).rejects.toThrowCode('NODE_EVICTED')
  })

  it('makes a CRL that @peculiar/x509 verifies, also a long one', async () => {
    const clock = manualClock()
    const ca = await testCa({ clock })
    const crl = toX509Crl(await ca.crl({ lifetimeMs: 7 * DAY_MS }))
    expect(await crl.verify({ publicKey: toX509Certificate(ca.trustBundle) })).toBe(true)
    expect(crl.nextUpdate).toEqual(new Date(clock.now() + 7 * DAY_MS))

    const facts = { kind: 'certificate', issuerKeyId: null, reason: 'superseded', at: 0, until: 1000 } as const
    const evictions = Array.from({ length: 2500 }, (_, at) => ({ ...facts, serial: (0x1000 + at).toString(16) }))
    const long = await createCrl((await testCluster()).authority, evictions, {
      number: 1,
      thisUpdate: 0,
      nextUpdate: 1,
    })
    expect(toX509Crl(long.pem).entries).toHaveLength(2500)
  })
})

describe('a CA with a given root or key', () => {
  it('copies a root and its key from files, and refuses others later', async () => {
    const [own, other, directory] = [await testCluster(), await testCluster(), tempDir()]
    const keyOf = ({ rootKey }: typeof own) =>
      createPrivateKey({ key: Buffer.from(rootKey), format: 'der', type: 'pkcs8' }).export({
        format: 'pem',
        type: 'sec1',
      })
    const root = own.root.pem.replaceAll('\n', '\r\n')
    await expect(openCa({ directory, root })).rejects.toThrow('root needs key')
    await expect(openCa({ directory, root, key: keyOf(other) })).rejects.toThrowCode('AUTHORITY_KEY_MISMATCH')
    await expect(openCa({ directory, root, key: 'root.key' })).rejects.toThrowCode('PRIVATE_KEY_MALFORMED')
    const leaf = await own.issue()
    await expect(openCa({ directory, root: leaf.certificateChain, key: leaf.privateKey })).rejects.toThrowCode(
      'AUTHORITY_UNFIT',
    )
    await (await openCa({ directory, root, key: keyOf(own) })).close()

    await expect(openCa({ directory, root: other.root.der, key: other.rootKey })).rejects.toThrowCode('CLUSTER_EXISTS')
    await expect(openCa({ directory, key: other.rootKey })).rejects.toThrowCode('AUTHORITY_KEY_MISMATCH')
    const ca = await testCa({ directory })
    expect(ca.trustBundle).toBe(own.root.pem)
    await expectSigns(ca)
  })

  it.each([
    ['of Node', {}],
    ['of @peculiar/webcrypto', { crypto: defaultCrypto }],
  ])('signs with a Web Crypto key %s that cannot be exported', async (_title, provider: { crypto?: Crypto }) => {
    const key = await (provider.crypto ?? crypto).subtle.generateKey(P256, false, ['sign', 'verify'])
    const directory = tempDir()
    const first = await openCa({ directory, key, ...provider })
    await first.close()
    await expect(openCa({ directory })).rejects.toThrow('give key')
    await expectSigns(await testCa({ directory, key: key.privateKey, ...provider }))
    await expectSigns(await testCa({ root: toX509Certificate(first.trustBundle), key: key.privateKey, ...provider }))
    await expect(testCa({ key: key.privateKey, ...provider })).rejects.toThrow(TypeError)
  })

  it('signs with a signer, and refuses a root that expires too soon', async () => {
    const key = createNodeKey('ed25519')
    await expectSigns(await testCa({ key }))
    const needs = { now: Date.now(), random: systemRandom, verifier: systemVerifier }
    const root = (await selfSignedRoot(key, { ...needs, lifetimeMs: DAY_MS })).pem
    await expect(testCa({ root, key })).rejects.toThrowCode('AUTHORITY_ENDS_SOON')
    for (const bad of [null, 7, {}]) await expect(testCa({ key: wrong(bad) })).rejects.toThrow(TypeError)
  })
})
