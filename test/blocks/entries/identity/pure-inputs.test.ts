import { createPrivateKey, createPublicKey, subtle, X509Certificate } from 'node:crypto'
import { openSigner as openStoredKey } from '@leastwise/identity/node/signer.ts'
import {
  createCsr,
  issueCertificate,
  openAuthority,
  parseCertificate,
  parseCertificateChain,
  parseCsr,
  parseTrustBundle,
  selfSignedRoot,
} from 'leastwise/identity'
import {
  anonymousContextOptions,
  clientContextOptions,
  createNodeKey,
  exportPrivateKey,
  openSigner,
  serverContextOptions,
  systemPorts,
} from 'leastwise/identity/node'
import { hotTls } from 'leastwise/identity/node/parts'
import { describe, expect, it } from 'vitest'
import { hiddenKey } from '../../../../blocks/mtls/src/tls/options/hidden-key.ts'
import { parseCertificate as parseCertificateStrictly } from '../../../../packages/identity/src/certificate/certificate.ts'
import { parseCertificateChain as parseCertificateChainStrictly } from '../../../../packages/identity/src/certificate/chain.ts'
import { MAX_CSR_BYTES, parseCsr as parseCsrStrictly } from '../../../../packages/identity/src/certificate/csr.ts'
import { parseTrustBundle as parseTrustBundleStrictly } from '../../../../packages/identity/src/certificate/trust-bundle.ts'
import { forge } from '../../../packages/identity/support/forge.ts'
import { MESSY_FILES } from '../../../support/messy-files.ts'

const [signer, key] = [createNodeKey(), createNodeKey()]
const root = await selfSignedRoot(signer, systemPorts)
const ca = await openAuthority({ certificate: root, signer }, systemPorts)
const csr = await createCsr(key)
const grant = { clusterId: 'c'.repeat(25), nodeId: 'n'.repeat(25), role: 'manager', lifetimeMs: 3_600_000 } as const
const leaf = await issueCertificate(ca, csr, grant, systemPorts)
const keyPem = exportPrivateKey(key, 'pem')
const TLS_OPTIONS = { key: hiddenKey(keyPem), cert: leaf.pem, ca: root.pem }
const trusted = leaf.pem.replaceAll('CERTIFICATE', 'TRUSTED CERTIFICATE')

describe.each(MESSY_FILES)('PEM files as %s', (_name, mess) => {
  it('give the clean results in the parsers', () => {
    expect(parseCertificate(mess(leaf.pem)).pem).toBe(leaf.pem)
    expect(parseCertificateChain(mess(leaf.pem + root.pem)).map(({ pem }) => pem)).toEqual([leaf.pem, root.pem])
    expect(Buffer.from(parseTrustBundle(mess(root.pem)).pem).toString()).toBe(root.pem)
    expect(parseCsr(mess(csr.pem)).pem).toBe(csr.pem)
    expect(openSigner(mess(keyPem)).publicKey).toEqual(key.publicKey)
  })

  it('open and update hotTls', () => {
    const files = { privateKey: keyPem, certificateChain: mess(leaf.pem), trustBundle: mess(root.pem) } as never
    const hot = hotTls(files)
    hot.update(files)
    expect(hot.serverOptions()).toMatchObject(TLS_OPTIONS)
  })

  it('open a CA that issues', async () => {
    const opened = await openAuthority({ certificate: mess(root.pem), signer }, systemPorts)
    expect((await issueCertificate(opened, mess(csr.pem), grant, systemPorts)).publicKey).toEqual(key.publicKey)
  })

  it('reach TLS in canonical form', () => {
    const files = { privateKey: mess(keyPem), certificateChain: mess(leaf.pem), trustBundle: mess(root.pem) }
    expect(clientContextOptions(files)).toMatchObject(TLS_OPTIONS)
    expect(anonymousContextOptions(files.trustBundle).ca).toBe(root.pem)
  })
})

describe('the public parsers', () => {
  it('read DER as bytes, as an ArrayBuffer and from an object of @peculiar/x509', () => {
    const rawData = Uint8Array.from(root.der).buffer
    for (const given of [root.der, rawData, { rawData }]) {
      expect(parseCertificate(given).pem).toBe(root.pem)
      expect(parseTrustBundle(given).roots[0]?.pem).toBe(root.pem)
    }
  })

  it('take the certificate from a file that also has its key', () => {
    expect(parseCertificate(keyPem + leaf.pem).pem).toBe(leaf.pem)
  })

  it.each([
    ['nothing', '', 'is empty'],
    ['a path', 'certs/ca.crt', 'is a path'],
    ['a key', keyPem, 'private key'],
    ['DER as text', Buffer.from(root.der).toString(), 'read as text'],
    ['a block without its end', root.pem + leaf.pem.slice(0, 200), 'cut off'],
    ['a block without its beginning', leaf.pem.slice(200) + root.pem, 'cut off'],
    ['a block that only TLS reads', trusted + root.pem, 'trusted certificate'],
  ])('refuse %s, and name the cause', (_name, text, cause) => {
    expect(() => parseCertificateChain(text)).toThrowCode('CERTIFICATE_MALFORMED')
    expect(() => parseTrustBundle(text)).toThrowCode('TRUST_BUNDLE_MALFORMED')
    for (const parse of [parseCertificate, parseCertificateChain, parseTrustBundle])
      expect(() => parse(text)).toThrow(cause)
  })

  it('skip no block of a trust bundle', () => {
    expect(() => parseTrustBundle(root.pem + keyPem)).toThrow('private key')
    expect(() => parseTrustBundle(root.pem + root.pem)).toThrow('twice')
  })

  it('refuse two different requests', async () => {
    const { pem } = await createCsr(signer)
    expect(() => parseCsr(`${csr.pem}\n${pem}`)).toThrowCode('CSR_MALFORMED')
  })

  it('refuse damaged DER as a malformed trust bundle, and damaged PEM as a malformed certificate', () => {
    const cut = Buffer.from(root.der.subarray(0, 200))
    expect(() => parseTrustBundle(cut)).toThrowCode('TRUST_BUNDLE_MALFORMED')
    expect(() => parseTrustBundle(cut)).toThrow('is cut off')
    const pem = `-----BEGIN CERTIFICATE-----\n${cut.toString('base64')}\n-----END CERTIFICATE-----\n`
    expect(() => parseTrustBundle(pem)).toThrowCode('CERTIFICATE_MALFORMED')
  })

  it('search a file of up to 256 KiB', () => {
    expect(parseCsr(csr.pem.padEnd(256 * 1024)).pem).toBe(csr.pem)
    expect(() => parseCsr(csr.pem.padEnd(256 * 1024 + 1))).toThrow(`${MAX_CSR_BYTES} bytes`)
    expect(() => parseCsr('a'.repeat(100_000))).toThrowCode('CSR_TOO_LARGE')
    expect(() => parseTrustBundle(root.pem.repeat(70))).toThrowCode('TRUST_BUNDLE_TOO_LARGE')
  })

  it("never take a manager's PEM from an extension of a DER certificate", async () => {
    const { notBefore, notAfter, subject } = root
    const extensions = [{ type: '1.2.3.4', value: Buffer.from(`\n${leaf.pem}`) }]
    const der = await forge({
      issuer: subject.der,
      subject: subject.der,
      publicKey: signer.publicKey,
      signer,
      notBefore,
      notAfter,
      extensions,
    })
    expect(parseCertificateChain(der)[0]?.publicKey).toEqual(signer.publicKey)
    for (const damaged of [der.subarray(0, -1), Buffer.from(der).toString(), Buffer.from(der).toString('latin1')])
      expect(() => parseCertificate(damaged)).toThrowCode('CERTIFICATE_MALFORMED')
  })
})

it('the internal parsers, whose input a manager stores, refuse all but the canonical form', () => {
  expect(() => openStoredKey(Buffer.from(keyPem))).toThrowCode('PRIVATE_KEY_MALFORMED')
  expect(() => parseCsrStrictly(` ${csr.pem}`)).toThrowCode('CSR_MALFORMED')
  expect(() => parseCertificateStrictly(` ${root.pem}`)).toThrowCode('CERTIFICATE_MALFORMED')
  expect(() => parseCertificateChainStrictly(` ${root.pem}`)).toThrowCode('CERTIFICATE_MALFORMED')
  expect(() => parseTrustBundleStrictly(` ${root.pem}`)).toThrowCode('TRUST_BUNDLE_MALFORMED')
})

describe('openSigner', () => {
  const object = createPrivateKey(keyPem)
  const webKey = async (extractable: boolean) =>
    await subtle.importKey('pkcs8', exportPrivateKey(key), { name: 'ECDSA', namedCurve: 'P-256' }, extractable, [
      'sign',
    ])

  it('takes each form of a key, and exports it in the stored form', async () => {
    const sec1 = [object.export({ format: 'pem', type: 'sec1' }), object.export({ format: 'der', type: 'sec1' })]
    for (const given of [...sec1, object, key, exportPrivateKey(key).buffer, await webKey(true)])
      expect(openStoredKey(exportPrivateKey(openSigner(given))).publicKey).toEqual(key.publicKey)
  })

  it('says why it cannot use a key', async () => {
    for (const [given, cause] of [
      [await webKey(false), 'webCryptoSigner'],
      [createPublicKey(object), 'private key'],
      [object.export({ format: 'pem', type: 'pkcs8', cipher: 'aes-256-cbc', passphrase: 'word' }), 'passphrase'],
      [keyPem.replace(/\n.{8}/, '\n'), 'damaged'],
    ] as const) {
      expect(() => openSigner(given)).toThrowCode('PRIVATE_KEY_MALFORMED')
      expect(() => openSigner(given)).toThrow(cause)
    }
  })
})

it('exportPrivateKey refuses an unknown format, and works as the callback of map', () => {
  expect(() => exportPrivateKey(key, 'PEM' as never)).toThrow('format')
  // The published declarations allow this without a cast.
  const asCallback = exportPrivateKey as (value: typeof key, ...rest: unknown[]) => Uint8Array
  expect([key].map(asCallback)).toEqual([exportPrivateKey(key)])
  for (const name of ['web', 'pem']) expect(asCallback(key, name, { [name]: key })).toEqual(exportPrivateKey(key))
})

describe('the TLS options', () => {
  it('take the results of other calls', () => {
    const results = { privateKey: key, certificateChain: [leaf], trustBundle: parseTrustBundle(root.pem) }
    expect(serverContextOptions(results)).toMatchObject(TLS_OPTIONS)
  })

  it('keep a root with trust settings, and bring back none that is commented out', () => {
    for (const text of [trusted + root.pem, `# ${leaf.pem}${root.pem}`])
      expect(anonymousContextOptions(text).ca).toBe(text)
  })

  it('refuse a missing trust bundle, before the handshake', () => {
    const shown = new X509Certificate(leaf.pem).toLegacyObject()
    const check = (bundle?: string) => anonymousContextOptions(bundle!).checkServerIdentity!('swarm-ca', shown)
    expect(check(root.pem)).toBeUndefined()
    expect(() => anonymousContextOptions(undefined as never)).toThrow('trustBundle must be certificates')
  })

  it('refuse a trust bundle that was not awaited, before the handshake', () => {
    const trustBundle = Promise.resolve(root.pem) as never
    expect(() => anonymousContextOptions(trustBundle)).toThrow('trustBundle')
    expect(() => clientContextOptions({ privateKey: key, certificateChain: leaf, trustBundle })).toThrow('trustBundle')
  })
})

it('an empty list or file as the trust bundle does not let Node fall back to the public CAs', () => {
  const serverOptions = (trustBundle: never) =>
    serverContextOptions({ privateKey: key, certificateChain: leaf, trustBundle })
  for (const createOptions of [anonymousContextOptions, serverOptions]) {
    // Node loads its bundled roots if `ca` is falsy.
    expect(createOptions([] as never).ca).toBe('\n')
    for (const file of [[''], Buffer.of()]) expect(() => createOptions(file as never)).toThrow('has no certificate')
  }
})
