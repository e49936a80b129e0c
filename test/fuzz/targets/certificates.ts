import 'reflect-metadata'
import { deepStrictEqual, ok } from 'node:assert'
import { createPublicKey, X509Certificate } from 'node:crypto'
import * as peculiar from '@peculiar/x509'
import { encodeSignatureAlgorithm } from '../../../packages/identity/src/certificate/algorithms.ts'
import { type Certificate, parseCertificate } from '../../../packages/identity/src/certificate/certificate.ts'
import { parseCertificateChain } from '../../../packages/identity/src/certificate/chain.ts'
import { parseCsr, verifyCsr } from '../../../packages/identity/src/certificate/csr.ts'
import { pemInFile } from '../../../packages/identity/src/certificate/pem-file.ts'
import { parseTrustBundle } from '../../../packages/identity/src/certificate/trust-bundle.ts'
import {
  encodeElement,
  encodeOctets,
  encodeOid,
  encodeSequence,
  encodeSigned,
  encodeText,
} from '../../../packages/identity/src/der/writer.ts'
import { systemVerifier as verifier } from '../../../packages/identity/src/node/signer.ts'
import { verifyPathSync } from '../../../packages/identity/src/verifying/verify-path.ts'
import { verifyPeerSync } from '../../../packages/identity/src/verifying/verify-peer.ts'
import * as forged from '../../packages/identity/support/forge.ts'
import { splitDer } from '../mutate.ts'
import { CLUSTER_ID, certify, certifyManager, fixedSigner, type Holder, NOW, ROOT } from '../pki.ts'
import { attempt, isSame, type Targets } from '../target.ts'

const { CA, CN, LEAF, O, OPENSSL, SERVER, derOf, forgeName } = forged
const NAMES = [
  encodeText(0x82, 'a.example'),
  encodeText(0x81, 'x@a.example'),
  encodeText(0x86, 'https://a.example/x'),
  encodeElement(0xa4, forgeName([O, 'a'])),
]
const OTHER_NAME = encodeElement(0xa0, encodeOid('1.2.3'), encodeElement(0xa0, encodeText(12, 'x')))
const ADDRESS = Uint8Array.of(10, 0, 0, 0)
const subtrees = (tag: number, ...names: readonly Uint8Array[]): Uint8Array =>
  encodeElement(tag, ...names.map((name) => encodeSequence(name)))

/** An intermediate with name constraints, and a leaf with names of each kind. */
async function constrainedChain(): Promise<readonly [Holder, Holder]> {
  const permitted = [0x82, 0x81, 0x86].map((tag) => encodeText(tag, 'a.example'))
  const constraints = encodeSequence(
    subtrees(0xa0, ...permitted, NAMES[3]!, encodeElement(0x87, ADDRESS, Uint8Array.of(255, 0, 0, 0))),
    subtrees(0xa1, encodeText(0x82, 'b.a.example')),
  )
  const keyId = new Uint8Array(20).fill(2)
  const ofCa = [CA[0]!, forged.basicConstraints(true, 0), forged.subjectKeyId(keyId)]
  const limit = { type: '2.5.29.30', critical: true, value: constraints } as const
  const ca = await certify(forgeName([CN, 'ca']), fixedSigner(2), [...ofCa, limit], ROOT)
  const list = encodeSequence(encodeSequence(encodeElement(0xa0, encodeElement(0xa0, NAMES[2]!))))
  const ofLeaf = [
    forged.authorityKeyId(keyId),
    { type: '2.5.29.17', value: encodeSequence(...NAMES, OTHER_NAME, encodeElement(0x87, ADDRESS)) },
    { type: '2.5.29.31', value: list },
  ]
  return [ca, await certify(forgeName([O, 'a'], [CN, 'a.example']), fixedSigner(3), [...LEAF, ...ofLeaf], ca)]
}

function compareWithOpenSsl(ours: Certificate): void {
  const theirs = attempt(() => new X509Certificate(ours.der))
  ok(theirs !== undefined, 'node:crypto refuses the certificate')
  ok(BigInt(`0x0${theirs.serialNumber}`) === BigInt(`0x0${ours.serial}`), 'node:crypto reads another serial')
  ok(!theirs.ca || ours.isCa, 'only node:crypto reads a CA')
  // We skip the content of other kinds of names. If OpenSSL cannot decode it, it reads no name at all.
  if (typeof theirs.subjectAltName !== 'string' && ours.altNames.some(({ kind }) => kind === 'other')) return
  const names = (theirs.subjectAltName ?? '').split(', ').filter((name) => name.startsWith('DNS:'))
  const dnsNames = names.map((name) => (name[4] === '"' ? (JSON.parse(name.slice(4)) as string) : name.slice(4)))
  deepStrictEqual(dnsNames, ours.dnsNames, 'node:crypto reads other DNS names')
}

/** The memory of `@peculiar/x509` can grow with the square of its input, and would count as that of our parser. */
const askPeculiar = <Value>(der: Uint8Array, read: () => Value): Value | undefined =>
  der.length > 4096 ? undefined : attempt(read)

/** This reader also decodes extensions that we ignore, so it may refuse what we accept. */
function compareWithPeculiar(ours: Certificate): void {
  const theirs = askPeculiar(ours.der, () => new peculiar.X509Certificate(ours.der))
  if (theirs === undefined || attempt(() => theirs.extensions) === undefined) return
  // It adds 1900 to a year below 100.
  if (Math.min(ours.notBefore, ours.notAfter) > Date.UTC(100, 0))
    deepStrictEqual([+theirs.notBefore, +theirs.notAfter], [ours.notBefore, ours.notAfter], 'the times differ')
  ok(isSame(new Uint8Array(theirs.publicKey.rawData), ours.publicKey), 'the keys differ')
  ok((theirs.getExtension(peculiar.BasicConstraintsExtension)?.ca ?? false) === ours.isCa, 'the CA flags differ')
  const purposes = theirs.getExtension(peculiar.ExtendedKeyUsageExtension)?.usages
  for (const purpose of [SERVER, forged.CLIENT])
    ok(purposes?.includes(purpose) === ours.extKeyUsage?.includes(purpose), 'the purposes differ')
  const commonNames = ours.subject.attributes.filter(({ type }) => type === CN).map(({ value }) => value)
  if (commonNames.every((name) => /^[ -~]+$/.test(name)))
    deepStrictEqual(theirs.subjectName.getField(CN), commonNames, 'the common names differ')
}

/** The fields are decoded on demand, and none may throw after the parser has accepted the certificate. */
function readAllFields(certificate: Certificate): void {
  const fields = Object.getOwnPropertyNames(Object.getPrototypeOf(certificate))
  const read = (): unknown => [
    fields.map((name): unknown => Reflect.get(certificate, name)),
    certificate.issuer.attributes,
  ]
  ok(attempt(read) !== undefined, 'a field of an accepted certificate throws')
}

export const certificateTargets: Targets = {
  certificate: async () => {
    const { certificate: manager } = await certifyManager(fixedSigner(3))
    const own = [ROOT, ...(await constrainedChain())].map(({ certificate }) => certificate.der)
    const stored = [...OPENSSL.roots.accepted.map(({ pem }) => pem), forged.ENGINES[0]!.leaf].map(derOf)
    return {
      files: /^identity\/src\/(der\/(reader|values)|certificate\/)/,
      seeds: [manager.der, ...own, ...stored],
      inputs: 1500,
      isDer: true,
      run: (input) => {
        const ours = parseCertificate(input)
        readAllFields(ours)
        compareWithOpenSsl(ours)
        compareWithPeculiar(ours)
        const peer = attempt(() =>
          verifyPeerSync([ours], { roots: [ROOT.certificate], clusterId: CLUSTER_ID, now: NOW, verifier }),
        )
        ok(
          (peer !== undefined) === isSame(ours.der, manager.der),
          'a changed certificate verifies, or the true one fails',
        )
        return true
      },
    }
  },

  // The input has the signed parts of an intermediate and a leaf. Both get valid signatures.
  path: async () => {
    const [ca, leaf] = await constrainedChain()
    const sign = async (tbs: Uint8Array, { signer }: Holder): Promise<Certificate> =>
      parseCertificate(encodeSigned(tbs, encodeSignatureAlgorithm('ed25519'), await signer.sign(tbs)))
    const isBelow = (name: string, base: string): boolean => `.${name}`.toLowerCase().endsWith(`.${base}`)
    return {
      files:
        /^identity\/src\/(verifying\/(path|verify-path|leaf-rules|name-con)|certificate\/(issuer-rules|names\/name-con))/,
      seeds: [Buffer.concat([ca.certificate.tbs, leaf.certificate.tbs])],
      words: ['b.', 'B.', '*.', '.', '@'],
      inputs: 1000,
      isDer: true,
      run: async (input) => {
        const [first, second] = splitDer(input)
        if (first === undefined || second === undefined) return false
        const [issuer, subject] = [await sign(first.whole, ROOT), await sign(second.whole, ca)]
        const rules = { purposes: [SERVER], keyIdentifiers: 'optional' } as const
        verifyPathSync([subject, issuer], { roots: [ROOT.certificate], now: NOW, verifier, ...rules })
        const [upper, lower] = [new X509Certificate(issuer.der), new X509Certificate(subject.der)]
        ok(lower.verify(upper.publicKey) && issuer.isCa, 'the path has an issuer that may not sign')
        ok(Date.parse(lower.validTo) >= NOW && Date.parse(upper.validTo) >= NOW, 'the path has expired')
        if (isSame(issuer.tbs, ca.certificate.tbs))
          for (const name of subject.dnsNames)
            ok(isBelow(name, 'a.example') && !isBelow(name, 'b.a.example'), 'a DNS name escapes the constraints')
        return true
      },
    }
  },

  csr: async () => {
    const signer = fixedSigner(3)
    const extension = encodeSequence(encodeOid('2.5.29.17'), encodeOctets(encodeSequence(...NAMES)))
    const wish = encodeSequence(encodeOid('1.2.840.113549.1.9.14'), encodeElement(0x31, encodeSequence(extension)))
    const tbs = encodeSequence(
      Uint8Array.of(2, 1, 0),
      forgeName([CN, 'a']),
      signer.publicKey,
      encodeElement(0xa0, wish),
    )
    const own = encodeSigned(tbs, encodeSignatureAlgorithm('ed25519'), await signer.sign(tbs))
    const seeds = [own, ...OPENSSL.requests.accepted.map(({ pem }) => derOf(pem))]
    const signed = seeds.map((seed) => parseCsr(seed).tbs)
    return {
      files: /^identity\/src\/(der\/reader|certificate\/(algorithms|csr))/,
      seeds,
      inputs: 1500,
      isDer: true,
      run: async (input) => {
        const ours = parseCsr(input)
        const key = askPeculiar(ours.der, () => new peculiar.Pkcs10CertificateRequest(ours.der).publicKey.rawData)
        ok(key === undefined || isSame(new Uint8Array(key), ours.publicKey), 'the keys differ')
        await verifyCsr(ours, verifier)
        createPublicKey({ key: Buffer.from(ours.publicKey), format: 'der', type: 'spki' })
        ok(
          signed.some((part) => isSame(part, ours.tbs)),
          'a changed request verifies',
        )
        return true
      },
    }
  },

  pem: async () => {
    const { pem } = ROOT.certificate
    const both = pem + (await certify(forgeName([CN, 'next']), fixedSigner(2), CA)).certificate.pem
    const formOf = (text: string): string => text.replaceAll('\r\n', '\n').trimEnd()
    return {
      files: /^(identity\/src\/certificate\/(pem|chain|trust-bundle)|base\/src\/encoding\/base64)/,
      seeds: [pem, both, `# text\r\n${both.replaceAll('\n', '\r\n')}`, JSON.stringify(pem), ROOT.certificate.der],
      words: ['\r\n', '-----BEGIN CERTIFICATE-----\n', '-----END CERTIFICATE-----\n', '='],
      inputs: 4000,
      run: (input) => {
        const strict = attempt(() => parseCertificateChain(input))?.map((certificate) => certificate.pem)
        if (strict !== undefined) ok(formOf(strict.join('')) === formOf(input.toString()), 'a chain has two forms')
        const text = pemInFile('root certificate', input)
        const [first] = parseCertificateChain(text)
        ok(isSame(new X509Certificate(text).raw, first!.der), 'node:crypto reads another certificate')
        parseTrustBundle(text)
        return true
      },
    }
  },
}
