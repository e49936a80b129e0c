import { createPublicKey, generateKeyPairSync, type KeyObject, sign } from 'node:crypto'
import { describe, expect, it } from 'vitest'
import { createTrust } from '../../../blocks/trust/src/index.ts'
import { systemKeys } from '../../../blocks/trust/src/node/checking/system-keys.ts'
import { forge, keyOf, type TestKey } from './forge.ts'

const DATA = Buffer.from('what was signed')
const spki = (key: KeyObject): Buffer => key.export({ format: 'der', type: 'spki' })

describe('one key', () => {
  it.each([
    ['under another id', (written: object) => ({ ...written, more: 1 })],
    [
      'written in capitals',
      (written: { keyval?: { public: string } }) => ({
        ...written,
        keyval: { public: written.keyval!.public.toUpperCase() },
      }),
    ],
  ])('counts once, also when it is listed again %s', async (_, rewrite) => {
    const made = forge('tuf')
    const pair = generateKeyPairSync('ed25519')
    const key = keyOf('tuf', pair)
    const again: TestKey = {
      id: 'again',
      written: rewrite(key.written),
      sign: (text) => ({ ...key.sign(text), keyid: 'again' }),
    }
    Object.assign(made.targets, { keys: [key, again], threshold: 2 })
    made.publish()
    const trust = await createTrust(made.pinned(), made.parts)
    await expect(trust.refresh()).rejects.toThrowCode('METADATA_UNSIGNED')
  })

  it('has one fingerprint, whether its point is compressed or not', () => {
    const { publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
    const der = spki(publicKey)
    const point = der.subarray(-65)
    const compressed = Buffer.concat([
      Buffer.from('3039301306072a8648ce3d020106082a8648ce3d030107032200', 'hex'),
      Buffer.from([2 + (point[64]! & 1)]),
      point.subarray(1, 33),
    ])
    const open = (bytes: Uint8Array) => systemKeys.openKey({ scheme: 'ecdsa-p256', form: 'spki', bytes, ecdsa: 'der' })
    expect(createPublicKey({ key: compressed, format: 'der', type: 'spki' }).asymmetricKeyType).toBe('ec')
    expect(open(compressed)?.fingerprint).toBe(open(der)?.fingerprint)
    expect(open(der)?.fingerprint).toMatch(/^[0-9a-f]{64}$/)
  })
})

describe('the keys of this machine', () => {
  const p256 = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const p384 = generateKeyPairSync('ec', { namedCurve: 'P-384' })
  const rsa = generateKeyPairSync('rsa', { modulusLength: 2048 })
  const small = generateKeyPairSync('rsa', { modulusLength: 1024 })
  const ed25519 = generateKeyPairSync('ed25519')
  const pss = { padding: 6, saltLength: 32 }

  it.each([
    ['ecdsa-p256', 'der', p256.publicKey, sign('sha256', DATA, p256.privateKey)],
    ['ecdsa-p256', 'plain', p256.publicKey, sign('sha256', DATA, { key: p256.privateKey, dsaEncoding: 'ieee-p1363' })],
    ['ecdsa-p384', 'der', p384.publicKey, sign('sha384', DATA, p384.privateKey)],
    ['rsa-pss', 'der', rsa.publicKey, sign('sha256', DATA, { key: rsa.privateKey, ...pss })],
    ['ed25519', 'der', ed25519.publicKey, sign(null, DATA, ed25519.privateKey)],
  ] as const)('check signatures of %s (%s), and take nothing else for one', (scheme, ecdsa, key, signature) => {
    const opened = systemKeys.openKey({ scheme, form: 'spki', bytes: spki(key), ecdsa })!
    expect(opened.verify(DATA, signature)).toBe(true)
    expect(opened.verify(Buffer.from('another'), signature)).toBe(false)
    for (const bad of [signature.subarray(1), new Uint8Array(0), new Uint8Array(signature.length)])
      expect(opened.verify(DATA, bad)).toBe(false)
    // ECDSA in the other form.
    const other = systemKeys.openKey({
      scheme,
      form: 'spki',
      bytes: spki(key),
      ecdsa: ecdsa === 'der' ? 'plain' : 'der',
    })!
    if (scheme.startsWith('ecdsa')) expect(other.verify(DATA, signature)).toBe(false)
  })

  it('refuse an RSA signature without its leading zero byte', () => {
    const opened = systemKeys.openKey({ scheme: 'rsa-pss', form: 'spki', bytes: spki(rsa.publicKey), ecdsa: 'der' })!
    let signature = Buffer.of(1)
    while (signature[0] !== 0) signature = sign('sha256', DATA, { key: rsa.privateKey, ...pss })
    expect([opened.verify(DATA, signature), opened.verify(DATA, signature.subarray(1))]).toEqual([true, false])
  })

  it('refuse an RSA signature that is no PSS', () => {
    const opened = systemKeys.openKey({ scheme: 'rsa-pss', form: 'spki', bytes: spki(rsa.publicKey), ecdsa: 'der' })!
    expect(opened.verify(DATA, sign('sha256', DATA, rsa.privateKey))).toBe(false)
  })

  it.each([
    ['too short for RSA', 'rsa-pss', spki(small.publicKey)],
    ['of another curve', 'ecdsa-p256', spki(p384.publicKey)],
    ['of another kind', 'ed25519', spki(p256.publicKey)],
    ['no key', 'ecdsa-p256', Buffer.from('nothing')],
  ] as const)('refuse one that is %s', (_, scheme, bytes) => {
    expect(systemKeys.openKey({ scheme, form: 'spki', bytes, ecdsa: 'der' })).toBeNull()
  })

  it('refuse a raw key of another length', () => {
    for (const length of [0, 31, 33])
      expect(
        systemKeys.openKey({ scheme: 'ed25519', form: 'raw', bytes: new Uint8Array(length), ecdsa: 'der' }),
      ).toBeNull()
  })
})
