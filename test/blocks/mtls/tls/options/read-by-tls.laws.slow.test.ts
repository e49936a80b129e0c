import { generateKeyPairSync, X509Certificate } from 'node:crypto'
import * as fc from 'fast-check'
import { createNodeKey, systemVerifier } from 'leastwise/identity/node'
import {
  type Certificate,
  createCsr,
  IdentityError,
  parseCertificate,
  parseCsr,
  verifyCsr,
} from 'leastwise/identity/parts'
import { expect, it } from 'vitest'
import { encodeElement, encodeSequence } from '../../../../../packages/identity/src/der/writer.ts'
import { verifyPathSync } from '../../../../../packages/identity/src/verifying/verify-path.ts'
import {
  authorityKeyId,
  CA,
  CN,
  type ForgedExtension,
  forge,
  forgeName,
  LEAF,
  SERVER,
  subjectKeyId,
} from '../../../../packages/identity/support/forge.ts'

const key = createNodeKey()
const NAME = forgeName([CN, 'root'])

const rootWith = async (extension: ForgedExtension): Promise<Certificate> =>
  parseCertificate(
    await forge({
      ...{ issuer: NAME, subject: NAME, publicKey: key.publicKey, signer: key },
      ...{ notBefore: 0, notAfter: Date.UTC(2040, 0) },
      extensions: [...CA, subjectKeyId(new Uint8Array(20).fill(1)), extension],
    }),
  )

/** TLS parses every extension that it knows. It rejects the whole certificate if one of them is malformed. */
const isReadByTls = ({ der }: Certificate): boolean => {
  const read = new X509Certificate(der)
  return read.checkIssued(read)
}

const CRL_POINTS = '2.5.29.31'
const ALT_NAMES = '2.5.29.17'
const uri = encodeElement(0x86, new TextEncoder().encode('http://ca.test/crl'))
const point = (...parts: readonly Uint8Array[]): Uint8Array => encodeSequence(encodeSequence(...parts))
const fullName = encodeElement(0xa0, encodeElement(0xa0, uri))

it('CRL distribution points are accepted as CAs write them, and refused if TLS cannot read them', async () => {
  for (const value of [encodeSequence(), point(fullName), point(fullName, encodeElement(0x81, Uint8Array.of(1, 0x06)))])
    expect(isReadByTls(await rootWith({ type: CRL_POINTS, value }))).toBe(true)
  const bad = [point(), point(uri), point(encodeElement(0xa0, uri)), encodeSequence(uri), uri]
  for (const value of bad)
    await expect(rootWith({ type: CRL_POINTS, value })).rejects.toThrowCode('CERTIFICATE_MALFORMED')
})

it('law: TLS can read every accepted certificate, for any content of an extension that TLS parses', async () => {
  const tags = [
    0x02, 0x03, 0x04, 0x05, 0x06, 0x0c, 0x16, 0x30, 0x31, 0x80, 0x81, 0x82, 0x86, 0x87, 0xa0, 0xa1, 0xa2, 0xa3, 0xa4,
    0xa5,
  ]
  const element = (depth: number): fc.Arbitrary<Uint8Array<ArrayBuffer>> =>
    fc
      .tuple(
        fc.constantFrom(...tags),
        fc.uint8Array({ maxLength: 3 }),
        depth === 0 ? fc.constant([]) : fc.array(element(depth - 1), { maxLength: 2 }),
      )
      .map(([tag, bytes, inner]) =>
        encodeElement(tag, (tag & 0x20) === 0 ? Uint8Array.from(bytes) : Buffer.concat(inner)),
      )
  const pe = [7, 8, 14].map((number) => `1.3.6.1.5.5.7.1.${number}`)
  const types = fc.constantFrom(CRL_POINTS, ALT_NAMES, '2.16.840.1.113730.1.1', ...pe)
  await fc.assert(
    fc.property(types, element(4), fc.boolean(), async (type, inner, wrapped) => {
      const value = wrapped ? encodeSequence(inner) : inner
      const root = await rootWith({ type, value }).catch((error: unknown) => {
        expect(error).toBeInstanceOf(IdentityError)
        return null
      })
      // Every verification refuses a certificate with an unknown critical extension.
      if (root?.unknownCritical.length === 0) expect(isReadByTls(root)).toBe(true)
    }),
    { numRuns: 1000 },
  )
})

it('a request is refused if its key is not a point on the curve', async () => {
  const { der, publicKey } = await createCsr(key)
  const changed = Uint8Array.from(der)
  const at = Buffer.from(der).indexOf(publicKey) + publicKey.length - 1
  changed[at] = (changed[at] ?? 0) ^ 1
  await expect(verifyCsr(parseCsr(changed), systemVerifier)).rejects.toThrowCode('CSR_SIGNATURE_INVALID')
})

it.each(['P-256', 'P-384', 'P-521'])(
  'a leaf with a key of %s is verified exactly if OpenSSL reads the key',
  async (namedCurve) => {
    const root = await rootWith({ type: CRL_POINTS, value: point(fullName) })
    const verified = async (publicKey: Uint8Array): Promise<{ ours: () => unknown; openssl: () => unknown }> => {
      const der = await forge({
        ...{ issuer: NAME, subject: forgeName([CN, 'leaf']), publicKey, signer: key },
        ...{ notBefore: 0, notAfter: Date.UTC(2040, 0) },
        extensions: [...LEAF, authorityKeyId(new Uint8Array(20).fill(1))],
      })
      const options = { roots: [root], now: Date.UTC(2030, 0), purposes: [SERVER], verifier: systemVerifier }
      return {
        ours: () => verifyPathSync([parseCertificate(der)], options),
        openssl: () => new X509Certificate(der).publicKey,
      }
    }
    const publicKey = generateKeyPairSync('ec', { namedCurve }).publicKey.export({ type: 'spki', format: 'der' })
    const good = await verified(publicKey)
    expect(good.openssl).not.toThrow()
    expect(good.ours).not.toThrow()
    // Each of the two coordinates has at least 32 bytes.
    for (const back of [1, 20, 40, 60]) {
      const changed = Uint8Array.from(publicKey)
      changed[changed.length - back]! ^= 1
      const bad = await verified(changed)
      expect(bad.openssl).toThrow()
      expect(bad.ours).toThrowCode('PEER_PROFILE_INVALID')
    }
  },
)
