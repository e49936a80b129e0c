import { X509Certificate } from 'node:crypto'
import { createNodeKey, systemPorts, systemVerifier } from 'leastwise/identity/node'
import {
  createCsr,
  issueCertificate,
  issueHostCertificate,
  openAuthority,
  parseCertificate,
  verifyOperator,
  verifyPeer,
  verifySvid,
} from 'leastwise/identity/parts'
import { describe, expect, it } from 'vitest'
import { OPENSSL, SERVER } from '../../../packages/identity/support/forge.ts'
import { BINDS_NAMES, forgedCa } from '../../../packages/identity/support/forged-ca.ts'
import { testCluster, testNodeId } from '../../../support/test-authority.ts'
import { NOW } from '../../external/support/external-support.ts'
import { wrong } from '../support.ts'
import { HOST, namesIn } from './support.ts'

const { authority, root, clusterId } = await testCluster()
const [csr, nodeId] = [await createCsr(createNodeKey()), testNodeId(1)]
const grant = { hosts: [HOST], lifetimeMs: 3_600_000 }
const issue = async (hosts: unknown, lifetimeMs = grant.lifetimeMs) =>
  await issueHostCertificate(authority, csr, { hosts: wrong(hosts), lifetimeMs }, systemPorts)

describe('issueHostCertificate', () => {
  it('writes each granted name and address once, for a TLS server only', async () => {
    const { pem } = await issue(['API.Internal', HOST, '10.0.0.1', 'fd00::1', 'FD00:0::1'])
    const read = new X509Certificate(pem)
    expect(read.subjectAltName).toBe('DNS:api.internal, IP Address:10.0.0.1, IP Address:FD00:0:0:0:0:0:0:1')
    expect([read.subject, read.keyUsage, read.ca]).toEqual(['CN=Leastwise host', [SERVER], false])
    expect(read.verify(new X509Certificate(root.pem).publicKey)).toBe(true)
    expect(parseCertificate(pem).publicKey).toEqual(csr.publicKey)
  })

  it.each(OPENSSL.requests.accepted)('takes only the $keyType key from the request %# of OpenSSL', async (request) => {
    const { pem, isCa } = await issueHostCertificate(authority, request.pem, grant, systemPorts)
    expect([namesIn({ cert: pem }), isCa]).toEqual([`DNS:${HOST}`, false])
  })

  it('fits 32 names of 253 characters into a certificate that can be read', async () => {
    const names = Array.from({ length: 32 }, (_, at) => `${`${'a'.repeat(63)}.`.repeat(3)}${at}`.padEnd(253, 'b'))
    expect(parseCertificate((await issue(names)).pem).dnsNames).toEqual(names)
    await expect(issue([...names, HOST])).rejects.toThrow('hosts has 33 names')
  })

  it.each([
    ['', 'is empty'],
    ['*.internal', 'is a wildcard'],
    ['a.internal, b.internal', 'has a comma'],
    ['api.internal\r', 'line break'],
    ['postgres://app:hunter2@db', 'hosts: item 2 is a URL'],
    ['10.0.0.0/8', 'a network'],
    ['[::1]', 'brackets'],
    ['fe80::1%eth0', 'an interface'],
    ['api.internal:443', 'has a port'],
    ['swarm-manager.', 'ends with a dot'],
    ['swarm-wor\u212Aer', 'Punycode'],
    ['010.0.0.1', 'is not an IP address'],
    ['my_db', 'is not a DNS name'],
    ['swarm-ca\0.a', 'is not a DNS name'],
    [undefined, 'item 2'],
    ...['swarm-manager', 'Swarm-CA', 'swarm-worker', 'a.swarm-node', nodeId, `${nodeId}.pay.${clusterId}`].map(
      (name): [string, string] => [name, 'could name a role or a node'],
    ),
  ])('refuses the name %j, and says why', async (name, cause) => {
    const issuing = issue([HOST, name])
    await expect(issuing).rejects.toThrow(TypeError)
    await expect(issuing).rejects.toThrow(cause)
  })

  it.each([[[]], [HOST], [undefined]])('refuses %j as the list of names', async (hosts) => {
    await expect(issue(hosts)).rejects.toThrow(/^hosts /)
  })

  it('refuses a lifetime under a second, and one that outlasts the issuer', async () => {
    for (const lifetimeMs of [999, -1, NaN]) await expect(issue([HOST], lifetimeMs)).rejects.toThrow(RangeError)
    await expect(issue([HOST], Infinity)).rejects.toThrowCode('LIFETIME_EXCEEDS_ISSUER')
  })

  it('refuses a time that is not a number, and names that option', async () => {
    await expect(issueHostCertificate(authority, csr, grant, { ...systemPorts, now: NaN })).rejects.toThrow(/^now /)
  })

  it('refuses a request that its own key has not signed', async () => {
    const forged = csr.der.with(-8, csr.der.at(-8)! ^ 1)
    await expect(issueHostCertificate(authority, forged, grant, systemPorts)).rejects.toThrowCode(
      'CSR_SIGNATURE_INVALID',
    )
  })

  it('obeys the name constraints of the issuer, and of each intermediate above it', async () => {
    const [bound, below] = [await forgedCa(2, BINDS_NAMES, 1), await forgedCa(3, {}, 2)]
    for (const parts of [bound, { ...below, intermediates: [below.certificate, bound.certificate] }]) {
      const issuer = await openAuthority(parts, systemPorts)
      const issueFor = async (...hosts: string[]) =>
        await issueHostCertificate(issuer, csr, { ...grant, hosts }, { ...systemPorts, now: NOW })
      expect((await issueFor('db.example')).dnsNames).toEqual(['db.example'])
      await expect(issueFor('db.example', HOST)).rejects.toThrowCode('GRANT_OUTSIDE_ISSUER')
      await expect(issueFor('db.example', HOST)).rejects.toThrow(HOST)
    }
  })

  it.each([
    ['O', 'permitted domains', ['10.0.0.5'], BINDS_NAMES, 1],
    ['O', 'an unknown root', ['10.0.0.5'], {}, 2],
    ['CN', 'permitted domains', ['10.0.0.5', 'db.example'], BINDS_NAMES, 1],
    ['CN', 'a root without limits', ['10.0.0.5'], {}, 1],
  ])('writes its subject as %s below %s, for %j', async (type, _, hosts, flaw, above) => {
    const issuer = await openAuthority(await forgedCa(1, flaw, above), systemPorts)
    const ports = { ...systemPorts, now: NOW }
    const issued = await issueHostCertificate(issuer, csr, { ...grant, hosts }, ports)
    expect(new X509Certificate(issued.pem).subject).toBe(`${type}=Leastwise host`)
    const trust = { ...ports, roots: [(await forgedCa(1)).certificate], clusterId }
    await expect(verifyPeer([issued], trust)).rejects.toThrowCode('PEER_PROFILE_INVALID')
  })

  it('issues under a root without a key usage, which most clients accept', async () => {
    const issuer = await openAuthority(await forgedCa(1, { lacks: '2.5.29.15' }), systemPorts)
    const issued = await issueHostCertificate(issuer, csr, grant, { ...systemPorts, now: NOW })
    expect(issued.dnsNames).toEqual(grant.hosts)
  })

  it('gives a certificate that is no node, no operator and no task, although their root has signed it', async () => {
    const chain = [await issue([HOST, 'swarm-manager.example'])]
    const ports = { now: Date.now(), verifier: systemVerifier }
    const trust = { ...ports, roots: [root], clusterId }
    await expect(verifyPeer(chain, trust)).rejects.toThrowCode('PEER_PROFILE_INVALID')
    expect(() => verifyOperator(chain, trust)).toThrowCode('PEER_PROFILE_INVALID')
    await expect(verifySvid(chain, { ...ports, domains: { rootsOf: () => [root] } })).rejects.toThrowCode(
      'PEER_SPIFFE_ID_INVALID',
    )
  })
})

it.each(['hosts', 'dnsNames'])('issueCertificate certifies no %s of a grant', async (field) => {
  const terms = { clusterId, nodeId, role: 'worker', lifetimeMs: grant.lifetimeMs, [field]: [HOST] } as const
  const { dnsNames } = await issueCertificate(authority, csr, terms, systemPorts)
  expect(dnsNames).toEqual(['swarm-worker', nodeId])
})
