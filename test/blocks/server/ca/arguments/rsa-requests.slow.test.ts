import { spawnSync } from 'node:child_process'
import { createHash, createPublicKey, generateKeyPairSync, sign, X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { join } from 'node:path'
import { generateUnlockKey, memoryStore, openCa, openIdentity, systemVerifier } from 'leastwise/identity/node'
import { IdentityError, openExternalAuthority, parseCsr } from 'leastwise/identity/parts'
import { describe, expect, it } from 'vitest'
import { readRequest } from '../../../../../blocks/server/src/ca/arguments/read-request.ts'
import { encodeSignatureAlgorithm } from '../../../../../packages/identity/src/certificate/algorithms.ts'
import { explicit, PRINTABLE_STRING, SET } from '../../../../../packages/identity/src/der/tags.ts'
import {
  encodeBitString,
  encodeElement,
  encodeOid,
  encodeSequence,
  encodeUnsigned,
} from '../../../../../packages/identity/src/der/writer.ts'
import type { SignatureAlgorithm } from '../../../../../packages/identity/src/key-types.ts'
import { tempDir } from '../../../../support/temp-dir.ts'
import {
  askedOf,
  asking,
  fakeCa,
  fakeServer,
  goodAnswer,
  grantOf,
  URL_1,
} from '../../../external/support/external-support.ts'
import { ask, closedAtEnd, listen, newCsr, newGrant, serve, testCa, wrong } from '../../../machine/support.ts'

const { accepted, unsupportedKey, unsupportedSignature } = JSON.parse(
  readFileSync(join(import.meta.dirname, '../../../../vectors/identity/rsa-requests.json'), 'utf8'),
) as Record<'accepted' | 'unsupportedKey' | 'unsupportedSignature', Record<string, string>>

const derOf = (pem: string): Buffer => Buffer.from(pem.replaceAll(/-----.*-----/g, ''), 'base64')
const spkiOf = (certificate: string): Buffer =>
  new X509Certificate(certificate).publicKey.export({ format: 'der', type: 'spki' })

const { publicKey, privateKey } = generateKeyPairSync('rsa', {
  modulusLength: 2048,
  publicKeyEncoding: { format: 'der', type: 'spki' },
  privateKeyEncoding: { format: 'pem', type: 'pkcs8' },
})

function createRequest(
  spki: Uint8Array = publicKey,
  signatureOf = (tbs: Uint8Array): Uint8Array => sign('sha256', tbs, privateKey),
  algorithm: SignatureAlgorithm = 'rsa-sha256',
): Uint8Array {
  const tbs = encodeSequence(encodeUnsigned(Uint8Array.of(0)), encodeSequence(), spki, encodeElement(explicit(0)))
  return encodeSequence(tbs, encodeSignatureAlgorithm(algorithm), encodeBitString(signatureOf(tbs)))
}

describe('openCa with rsa: true', () => {
  it.each(['ops@shop.example', '*.shop_1', 'Müller'])('signs a request with the PrintableString %s', async (text) => {
    const attribute = encodeSequence(encodeOid('2.5.4.3'), encodeElement(PRINTABLE_STRING, Buffer.from(text)))
    const subject = encodeSequence(encodeElement(SET, attribute))
    const tbs = encodeSequence(encodeUnsigned(Uint8Array.of(0)), subject, publicKey, encodeElement(explicit(0)))
    const signature = encodeBitString(sign('sha256', tbs, privateKey))
    const csr = encodeSequence(tbs, encodeSignatureAlgorithm('rsa-sha256'), signature)
    expect(spkiOf(await (await testCa({ rsa: true })).sign(csr, newGrant()))).toEqual(publicKey)
  })

  it.each(Object.entries(accepted))('signs a request of this kind: %s', async (_title, csr) => {
    const [ca, grant] = [await testCa({ rsa: true }), newGrant()]
    for (const given of [csr, derOf(csr), Buffer.from(`\ufeff${csr}`)]) {
      const pem = await ca.sign(given, grant)
      const certificate = new X509Certificate(pem)
      expect(derOf(csr).includes(spkiOf(pem))).toBe(true)
      expect(certificate.verify(new X509Certificate(ca.trustBundle).publicKey)).toBe(true)
      expect([certificate.ca, certificate.subjectAltName]).toEqual([false, `DNS:swarm-worker, DNS:${grant.nodeId}`])
    }
  })

  it('takes the option also from the prototype of its options', async () => {
    const defaults = Object.create({ rsa: true }) as object
    await using ca = await openCa(Object.assign(defaults, { store: memoryStore(), unlockKey: generateUnlockKey() }))
    expect(spkiOf(await ca.sign(createRequest(publicKey), newGrant()))).toEqual(publicKey)
  })

  it('signs a request with a P-256 key too', async () => {
    expect(await (await testCa({ rsa: true })).sign(await newCsr(), newGrant())).toContain('BEGIN CERTIFICATE')
  })

  it.each([
    ...Object.entries(unsupportedKey).map(([title, csr]) => [`the key: ${title}`, csr, /2048 to 8192 bits/] as const),
    ...Object.entries(unsupportedSignature).map(([title, csr]) => [`the signature: ${title}`, csr, /SHA-256/] as const),
    ['an ECDSA signature', createRequest(publicKey, undefined, 'ecdsa-sha256'), /SHA-256/] as const,
  ])('refuses %s', async (_title, csr, message) => {
    const signing = (await testCa({ rsa: true })).sign(csr, newGrant())
    await expect(signing).rejects.toThrowCode('CSR_KEY_UNSUPPORTED')
    await expect(signing).rejects.toThrow(message)
  })

  it('refuses the exponent 1, with which the padded hash is a valid signature', async () => {
    const jwk = createPublicKey(privateKey).export({ format: 'jwk' })
    const spki = createPublicKey({ key: { ...jwk, e: 'AQ' }, format: 'jwk' }).export({ format: 'der', type: 'spki' })
    const padding = Buffer.from(`0001${'ff'.repeat(202)}003031300d060960864801650304020105000420`, 'hex')
    const csr = createRequest(spki, (tbs) => Buffer.concat([padding, createHash('sha256').update(tbs).digest()]))
    await expect((await testCa({ rsa: true })).sign(csr, newGrant())).rejects.toThrowCode('CSR_KEY_UNSUPPORTED')
  })

  it.each([
    ['of other data', () => sign('sha256', Buffer.from('other'), privateKey)],
    ['with another hash', (tbs: Uint8Array) => sign('sha1', tbs, privateKey)],
    ['of zeros', () => new Uint8Array(256)],
    ['above the modulus', () => new Uint8Array(256).fill(0xff)],
    ['of one byte', () => Uint8Array.of(1)],
  ])('refuses a signature %s', async (_title, signatureOf) => {
    const signing = (await testCa({ rsa: true })).sign(createRequest(publicKey, signatureOf), newGrant())
    await expect(signing).rejects.toThrowCode('CSR_SIGNATURE_INVALID')
  })

  it('refuses each truncation, each flipped bit and a trailing byte with a code', { timeout: 120_000 }, async () => {
    const der = derOf(accepted['keytool']!)
    const damaged = [...der.keys()].flatMap((at) => [
      der.subarray(0, at),
      ...[0, 1, 2, 3, 4, 5, 6, 7].map((bit) => der.map((byte, index) => (index === at ? byte ^ (1 << bit) : byte))),
    ])
    const results = new Set<unknown>()
    for (const csr of [...damaged, Buffer.concat([der, Buffer.of(0)])])
      results.add(
        await readRequest(csr, { rsa: true }).catch((error: unknown) =>
          error instanceof IdentityError ? error.code : error,
        ),
      )
    expect(results).toEqual(new Set(['CSR_MALFORMED', 'CSR_KEY_UNSUPPORTED', 'CSR_SIGNATURE_INVALID']))
  })

  it('reads a request that an external CA signs', async () => {
    const [ca, csr] = [await fakeCa(), await readRequest(createRequest(), { rsa: true })]
    const http = fakeServer(async ({ body }) => {
      const asked = askedOf(body)
      expect(derOf(asked.certificate_request)).toEqual(Buffer.from(csr.der))
      return goodAnswer(await ca.sign(asked, new Uint8Array(publicKey)))
    })
    const authority = openExternalAuthority({ urls: [URL_1], http, roots: [ca.root], verifier: systemVerifier })
    expect((await authority.issue(csr, grantOf(), asking())).keyType).toBe('rsa')
  })

  it('loads @peculiar/x509 only for an RSA request that it may sign', () => {
    const program = `import { registerHooks } from 'node:module'
      const resolved = []
      registerHooks({ resolve: (name, context, next) => (resolved.push(name), next(name, context)) })
      const loaded = () => resolved.some((name) => name.includes('@peculiar'))
      const { createCsr } = await import('leastwise/identity')
      const { createNodeKey, openCa } = await import('leastwise/identity/node')
      const [, without, directory, csr] = process.argv
      const grant = { nodeId: 'zzgzrbtkkntr2qw5vkdr57omt', role: 'worker' }
      await (await openCa({ directory: without })).sign(csr, grant).catch(() => {})
      const ca = await openCa({ directory, rsa: true })
      await ca.sign(await createCsr(createNodeKey()), grant)
      await ca.sign('garbage', grant).catch(() => {})
      const before = loaded()
      await ca.sign(csr, grant)
      console.log(before, loaded())`
    const args = ['--input-type=module', '-e', program, tempDir(), tempDir(), accepted['openssl']!]
    expect(spawnSync(process.execPath, args, { cwd: import.meta.dirname, encoding: 'utf8' }).stdout).toBe(
      'false true\n',
    )
  })
})

describe('an RSA request without the option', () => {
  it.each([{}, { rsa: false }])('is refused by openCa(%j), and the message names the option', async (options) => {
    const signing = (await testCa(options)).sign(accepted['keytool']!, newGrant())
    await expect(signing).rejects.toThrowCode('CSR_KEY_UNSUPPORTED')
    await expect(signing).rejects.toThrow('rsa: true')
  })

  it('is refused by parseCsr, which a manager calls for each request', () => {
    expect(() => parseCsr(createRequest())).toThrowCode('CSR_KEY_UNSUPPORTED')
  })

  it('is not allowed by a text in place of true', async () => {
    await expect(testCa({ rsa: wrong('false') })).rejects.toThrow('openCa: rsa must be true or false, but is a string')
  })
})

describe('an identity and a peer with an RSA certificate', () => {
  it('accept each other as client and as server, until the peer is evicted', async () => {
    const [ca, grant] = [await testCa({ rsa: true }), newGrant()]
    const identity = closedAtEnd(await openIdentity({ directory: tempDir(), ca }))
    const tls = { key: privateKey, cert: await ca.sign(createRequest(), grant), ca: ca.trustBundle }
    const ofIdentity = await serve(identity, (request) => identity.peerOf(request, 'worker').nodeId)
    const ofPeer = await listen(createServer(tls, (_request, response) => response.end('from RSA')))
    const callIdentity = async (maxVersion: 'TLSv1.2' | 'TLSv1.3'): Promise<string> =>
      await ask(ofIdentity, { ...tls, servername: 'swarm-manager', maxVersion, agent: false })
    expect([await callIdentity('TLSv1.2'), await callIdentity('TLSv1.3')]).toEqual([grant.nodeId, grant.nodeId])
    expect(await ask(ofPeer, identity.clientOptions({ nodeId: grant.nodeId }))).toBe('from RSA')

    await ca.evict(grant.nodeId)
    expect(await callIdentity('TLSv1.3')).toBe('PEER_EVICTED')
    await expect(ask(ofPeer, identity.clientOptions({ role: 'worker' }))).rejects.toThrowCode('PEER_EVICTED')
  })
})
