import { parseCertificate } from 'leastwise/identity'
import { expect, it } from 'vitest'
import { testCluster } from '../../../support/test-authority.ts'

const MANY = 200

it('a certificate parsed from DER does not change if its input is wiped, or if others are parsed', async () => {
  const cluster = await testCluster()
  const leaves = await Promise.all(Array.from({ length: 8 }, async () => (await cluster.issue()).certificate))
  const input = new Uint8Array(leaves[0]!.der)
  const first = parseCertificate(input)
  input.fill(0)
  const kept = Array.from({ length: MANY }, (_, index) => parseCertificate(leaves[index % leaves.length]!.der))
  expect(first.der).toEqual(leaves[0]!.der)
  for (const [index, each] of kept.entries()) {
    const { der, serial, subject, dnsNames } = leaves[index % leaves.length]!
    expect(each.der).toEqual(der)
    expect([each.serial, each.subject.attributes, each.dnsNames]).toEqual([serial, subject.attributes, dnsNames])
  }
})

it('parseCertificate still works after the buffer of an earlier certificate was transferred', async () => {
  const { certificate } = await (await testCluster()).issue()
  const { der, pem } = certificate
  const own = new Uint8Array(der)
  const given = parseCertificate(own)
  structuredClone(given.der, { transfer: [given.der.buffer] })
  expect(given.der.length).toBe(0)
  expect(parseCertificate(own).pem).toBe(pem)
})

it('issuing more certificates does not change the bytes of earlier ones', async () => {
  const cluster = await testCluster()
  const issued = []
  for (let made = 0; made < MANY / 4; made += 1) {
    const { certificate } = await cluster.issue()
    issued.push({ certificate, der: Uint8Array.from(certificate.der), pem: certificate.pem })
  }
  for (const { certificate, der, pem } of issued) {
    expect(certificate.der).toEqual(der)
    expect(parseCertificate(pem).der).toEqual(der)
  }
})
