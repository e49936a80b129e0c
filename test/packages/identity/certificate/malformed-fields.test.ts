import { parseCertificate } from 'leastwise/identity'
import { describe, expect, it } from 'vitest'
import { encodeElement, encodeSequence, encodeText } from '../../../../packages/identity/src/der/writer.ts'
import { BINDS_NAMES, type Flaw, forgedCa } from '../support/forged-ca.ts'
import { altNames, ipName } from '../support/forged-names.ts'

const bytesOf = (hex: string): Buffer => Buffer.from(hex.replaceAll(' ', ''), 'hex')
const RSA = '300d 06092a864886f70d010101 0500'

describe('parseCertificate names the fault of a certificate with', () => {
  it.each<[string, Flaw, string]>([
    ['an IP address of five bytes', { has: altNames(ipName(10, 0, 0, 1, 0)) }, 'neither IPv4 nor IPv6'],
    [
      'an RSA key of three numbers',
      { publicKey: encodeSequence(bytesOf(`${RSA} 030c00 3009 020101 020103 020101`)) },
      'more than a modulus',
    ],
    ['a key whose algorithm has no name', { publicKey: encodeSequence(bytesOf('3000 030100')) }, 'ends too early'],
  ])('%s', async (_, flaw, fault) => await expect(forgedCa(1, flaw)).rejects.toThrow(fault))

  it.each([
    ['a negative serial number', '02024a01', '02028001', 'serial number'],
    ['no version', 'a003020102', '0203020102', 'the version 1'],
    ['a signature algorithm without a name', '06082a8648ce3d040302', '04082a8648ce3d040302', 'an unexpected ASN.1 tag'],
    ['an element behind the value of an extension', '0405 30030101ff', '0402 3000 0101ff', 'more elements'],
  ])('%s', async (_, proper, flawed, fault) => {
    const der = Buffer.from((await forgedCa(1)).certificate.der)
    der.set(bytesOf(flawed), der.lastIndexOf(bytesOf(proper)))
    expect(() => parseCertificate(der)).toThrow(fault)
  })
})

it('a name constraint of an unknown kind is not taken for one on email addresses', async () => {
  const value = encodeSequence(encodeElement(0xa0, encodeSequence(encodeText(0x88, 'example'))))
  const { certificate } = await forgedCa(1, { has: { ...BINDS_NAMES.has!, value } })
  expect([certificate.nameConstraints, certificate.unknownCritical]).toEqual([null, ['2.5.29.30']])
})
