import { systemVerifier as verifier } from 'leastwise/identity/node'
import { clusterAuthority } from 'leastwise/identity/parts'
import { describe, expect, it } from 'vitest'
import { crossSignRoot } from '../../../../blocks/external/src/ca/cross-sign.ts'
import { createCrl } from '../../../../blocks/membership/src/eviction/crl-from-evictions.ts'
import { importAuthority } from '../../../../blocks/membership/src/rotation/import-authority.ts'
import {
  basicConstraints,
  extKeyUsage,
  keyUsage,
  SERVER,
  subjectKeyId,
} from '../../../packages/identity/support/forge.ts'
import {
  BINDS_NAMES,
  type Flaw,
  forgedCa,
  keyOf,
  NO_KEY_ID,
  nameOf,
} from '../../../packages/identity/support/forged-ca.ts'
import { keyId } from '../../../packages/identity/support/forged-names.ts'
import { testClusterId } from '../../../support/test-authority.ts'
import { DAY_MS, NOW } from '../../external/support/external-support.ts'
import { apply, founded } from '../support/rotation-support.ts'

const pemOf = async (...given: Parameters<typeof forgedCa>): Promise<string> =>
  (await forgedCa(...given)).certificate.pem

const lifetimeMs = DAY_MS + 1
const ENDS_EARLY: Flaw = { notAfter: NOW + DAY_MS }
const BEGINS_LATER: Flaw = { notBefore: NOW + DAY_MS }
const MAY_NOT_SIGN: Flaw = { has: keyUsage(0x80) }
const NO_ROOM: Flaw = { has: basicConstraints(true, 0) }
const ONLY_SERVERS: Flaw = { has: extKeyUsage(SERVER) }
const NO_BYTES = 'a key in PEM' as never
const FOUND = { type: 'found', clusterId: testClusterId(1), privateKey: null, lifetimeMs, now: NOW } as const

describe('a root rotation', () => {
  interface Parts extends Partial<Record<'crossed' | 'current' | 'intermediate' | 'root', Flaw>> {
    readonly bridges?: number
    readonly privateKey?: Uint8Array
  }

  async function start({ current, root, crossed, intermediate, bridges = 0, privateKey }: Parts) {
    const state = founded(apply(clusterAuthority.initial, { ...FOUND, certificate: await pemOf(1, current) }))
    const bridge = { certificate: await pemOf(4), crossSigned: await pemOf(1, {}, 4), until: NOW + DAY_MS }
    const intermediates = intermediate === undefined ? [] : [await pemOf(3, intermediate, 2)]
    const target = { certificate: await pemOf(2, root), privateKey: privateKey ?? null, intermediates }
    return clusterAuthority.decide(
      { ...state, bridges: Array.from({ length: bridges }, () => bridge) },
      { type: 'start-rotation', root: target, crossSigned: await pemOf(2, crossed, 1), now: NOW },
    )
  }

  it.each<Parts>([{}, { intermediate: {} }, { bridges: 1 }])(
    'starts with proper certificates and %j',
    async (parts) => {
      expect(await start(parts)).toMatchObject([{ type: 'rotation-started' }])
    },
  )

  it.each<[string, Parts, string]>([
    [
      'a leaf without a key identifier as the root',
      { root: { ...NO_KEY_ID, has: basicConstraints(false) } },
      'not a CA certificate',
    ],
    ['a root without a key identifier', { root: NO_KEY_ID }, 'TLS cannot tell roots apart'],
    ['a root with the current key', { root: { publicKey: keyOf(1).publicKey } }, 'has the key of a root'],
    ['a root with the current name', { root: { subject: nameOf(1) } }, 'has the subject of a root'],
    ['a root with the current key identifier', { root: { has: subjectKeyId(keyId(1)) } }, 'key identifier of a root'],
    ['a root that is not valid yet', { root: BEGINS_LATER }, 'is not valid now'],
    ['a root that ends before its first leaf', { root: ENDS_EARLY }, 'expires before the first certificate'],
    ['a root with an extended key usage', { root: ONLY_SERVERS }, 'extended key usage'],
    ['an intermediate for servers only', { intermediate: ONLY_SERVERS }, 'comes with an intermediate'],
    ['an intermediate of another root', { intermediate: { issuer: nameOf(5) } }, 'comes with an intermediate'],
    ['an intermediate below name constraints', { root: BINDS_NAMES, intermediate: {} }, 'comes with an intermediate'],
    [
      'an intermediate below the path length 0',
      { root: NO_ROOM, intermediate: {} },
      'path length constraint that forbids its intermediates',
    ],
    ['a cross-signature for another key', { crossed: { publicKey: keyOf(5).publicKey } }, 'is not the new root'],
    ['a cross-signature of another root', { crossed: { issuer: nameOf(5) } }, 'is not the new root'],
    ['a cross-signature that ends before its first leaf', { crossed: ENDS_EARLY }, 'sign it for longer'],
    ['a current root with the path length 0', { current: NO_ROOM }, 'forbid cross-signing'],
    ['a current root with name constraints', { current: BINDS_NAMES }, 'forbid cross-signing'],
    ['an intermediate while a former root is trusted', { intermediate: {}, bridges: 1 }, 'would make chains too long'],
    ['a private key that is not bytes', { privateKey: NO_BYTES }, 'privateKey'],
  ])('refuses %s', async (_, parts, reason) => await expect(start(parts)).rejects.toThrow(reason))
})

describe('the state of an authority', () => {
  const { decide, evolve, initial } = clusterAuthority

  it.each([
    ['a cluster id that is no text', { clusterId: 7 as never }, 'clusterId'],
    ['a private key that is not bytes', { privateKey: NO_BYTES }, 'privateKey'],
    ['a lifetime just above that of the root', { lifetimeMs: 1001 * DAY_MS + 1 }, 'would outlive'],
  ])('is not founded with %s', async (_, change, reason) => {
    const certificate = await pemOf(1)
    expect(() => decide(initial, { ...FOUND, certificate, ...change })).toThrow(reason)
  })

  it('refuses a rotation whose key has lost its type in a JSON log', () => {
    const root = { certificate: '', privateKey: JSON.parse(JSON.stringify(Uint8Array.of(1))) as Uint8Array }
    const event = { type: 'rotation-started', root, rootId: '', crossSigned: '', at: NOW } as const
    expect(() => evolve(initial, event)).toThrow('privateKey')
  })
})

describe('crossSignRoot refuses', () => {
  it.each<[string, { root?: Flaw; issuer?: Flaw; now?: number }, string]>([
    ['a root that may not sign', { root: MAY_NOT_SIGN }, 'a root may not sign'],
    ['an issuer that may not sign', { issuer: MAY_NOT_SIGN }, 'a root may not sign'],
    ['a root without a key identifier', { root: NO_KEY_ID }, 'has no key identifier'],
    ['an issuer without a key identifier', { issuer: NO_KEY_ID }, 'has no key identifier'],
    ['a root that is not valid yet', { root: BEGINS_LATER }, 'the new root is not valid now'],
    ['a time that is no number', { now: 'today' as never }, 'now must be a number of milliseconds'],
  ])('%s', async (_, { now = NOW, ...flaws }, reason) => {
    const { certificate: root } = await forgedCa(2, flaws.root)
    const { certificate: issuer, signer } = await forgedCa(1, flaws.issuer)
    await expect(crossSignRoot({ root, issuer, signer, serial: keyId(7), now, verifier })).rejects.toThrow(reason)
  })
})

describe('importAuthority refuses', () => {
  const options = { signer: keyOf(1), privateKey: null, now: NOW, lifetimeMs, verifier }
  const below = (flaw: Flaw, ofRoot: Flaw = {}): Parameters<typeof forgedCa>[] => [
    [1, flaw, 2],
    [2, ofRoot],
  ]

  it.each<[string, Parameters<typeof forgedCa>[], string]>([
    ['three certificates', [...below({}), [3]], 'not 3 certificates'],
    ['a root with the key of another one', [[2]], 'does not belong to the CA certificate'],
    ['an intermediate alone', [[1, {}, 2]], 'comes without its root'],
    ['a root that another key has signed', [[1, { signer: keyOf(5) }]], 'trust bundle'],
    ['a root that may not sign', [[1, MAY_NOT_SIGN]], '#if-your-root-is-refused'],
    ['a root that ends before its first leaf', [[1, ENDS_EARLY]], 'lives longer'],
    ['an intermediate that is not valid yet', below(BEGINS_LATER), 'is valid from'],
    ['an intermediate that may not sign', below(MAY_NOT_SIGN), 'does not allow certificate signing'],
    ['an intermediate for servers only', below(ONLY_SERVERS), 'extended key usages other than'],
    ['an intermediate below name constraints', below({}, BINDS_NAMES), 'root with name constraints'],
    ['an intermediate below the path length 0', below({}, NO_ROOM), 'has a path length constraint'],
  ])('%s', async (_, certificates, reason) => {
    const chain = await Promise.all(certificates.map(async (each) => await pemOf(...each)))
    await expect(importAuthority({ ...options, chain })).rejects.toThrow(reason)
  })

  it('a root that is given twice', async () => {
    const root = await pemOf(1)
    await expect(importAuthority({ ...options, chain: [root, root] })).rejects.toThrow('is there twice')
  })

  it('a private key that is not bytes', async () => {
    const chain = [await pemOf(1)]
    await expect(importAuthority({ ...options, chain, privateKey: NO_BYTES })).rejects.toThrow('privateKey')
  })
})

describe('createCrl refuses', () => {
  const options = { number: 1, thisUpdate: NOW, nextUpdate: NOW + DAY_MS }

  it('an issuer without a key identifier', async () => {
    await expect(createCrl((await forgedCa(1, NO_KEY_ID)) as never, [], options)).rejects.toThrowCode(
      'CRL_ISSUER_UNFIT',
    )
  })

  it('a serial number that is not hex, which would revoke another certificate', async () => {
    const times = { at: NOW, until: NOW + DAY_MS }
    const eviction = {
      kind: 'certificate',
      serial: '4a:01',
      issuerKeyId: null,
      reason: 'unspecified',
      ...times,
    } as const
    await expect(createCrl((await forgedCa(1)) as never, [eviction], options)).rejects.toThrow('serial')
  })
})
