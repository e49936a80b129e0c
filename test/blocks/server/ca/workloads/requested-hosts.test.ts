import { createNodeKey } from 'leastwise/identity/node'
import { describe, expect, it } from 'vitest'
import { encodeCommonName } from '../../../../../blocks/protocol/src/request-subject.ts'
import { encodeSignatureAlgorithm } from '../../../../../packages/identity/src/certificate/algorithms.ts'
import {
  BOOLEAN,
  explicit,
  implicit,
  OCTET_STRING,
  SET,
  UTF8_STRING,
} from '../../../../../packages/identity/src/der/tags.ts'
import {
  encodeElement,
  encodeOid,
  encodeSequence,
  encodeSigned,
  encodeUnsigned,
} from '../../../../../packages/identity/src/der/writer.ts'
import { collectWarnings } from '../../../../support/warnings.ts'
import { noPeer } from '../../../machine/return-support.ts'
import { memoryCa, newGrant } from '../../../machine/support.ts'

const CODE = 'LEASTWISE_HOST_NAMES_DROPPED'
const [EMAIL, DNS, IP] = [1, 2, 7]

const name = (kind: number, text: string): Uint8Array => encodeElement(implicit(kind), Buffer.from(text, 'latin1'))
const names = (...all: Uint8Array[]): Uint8Array => encodeElement(OCTET_STRING, encodeSequence(...all))

/** `extension` is what follows the identifier of the subject alternative names. */
function createRequest(commonName: string, ...extension: Uint8Array[]): Uint8Array {
  const key = createNodeKey('ed25519')
  const extensions = encodeElement(SET, encodeSequence(encodeSequence(encodeOid('2.5.29.17'), ...extension)))
  const attributes = extension.length === 0 ? [] : [encodeSequence(encodeOid('1.2.840.113549.1.9.14'), extensions)]
  const [version, subject] = [encodeUnsigned(Uint8Array.of(0)), encodeCommonName(UTF8_STRING, commonName)]
  const tbs = encodeSequence(version, subject, key.publicKey, encodeElement(explicit(0), ...attributes))
  return encodeSigned(tbs, encodeSignatureAlgorithm('ed25519'), key.sign(tbs))
}

describe('ca.sign', () => {
  it.each<[string, number, string, ...Uint8Array[]]>([
    ['a DNS name', 1, 'web', names(name(EMAIL, 'ops@shop.example'), name(DNS, 'db'))],
    [
      'an IP address in a critical extension',
      1,
      'web',
      encodeElement(BOOLEAN, Uint8Array.of(0xff)),
      names(name(IP, '\x7f\0\0\x01')),
    ],
    ['a host as its common name', 1, 'app.example'],
    ['a word as its common name', 0, 'worker-1'],
    ['the names of a node', 0, 'web', names(name(DNS, 'swarm-worker'), name(DNS, `${'a'.repeat(25)}.pay`))],
    ['a malformed extension', 0, 'web', encodeElement(OCTET_STRING, Uint8Array.of(0x30, 0x7f))],
  ])('signs two requests with %s, and gives %i warnings', async (_what, count, commonName, ...extension) => {
    const [ca, warnings] = [await memoryCa(), collectWarnings(CODE)]
    expect(await ca.sign(createRequest(commonName, ...extension), newGrant())).toContain('CERTIFICATE')
    expect(await ca.renew(createRequest(commonName, ...extension), newGrant)).toContain('CERTIFICATE')
    expect(warnings()).toHaveLength(count)
  })

  it('does not warn of the host names of an unauthenticated client', async () => {
    const [ca, warnings] = [await memoryCa(), collectWarnings(CODE)]
    await expect(ca.renew(createRequest('app.example'), noPeer)).rejects.toThrow('PEER_UNKNOWN')
    expect(warnings()).toEqual([])
  })
})
